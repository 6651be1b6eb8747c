// Package ledger remembers what became of transactions, as their clients know it, and compares that with what is in the
// database.
//
// A transaction writes some rows (its parts) under its client's number and a number of its own. If its commit was
// acknowledged all of them must be there, if it was rolled back or its commit never sent none, and if nobody can know
// (the commit was sent and not answered) all or none.
package ledger

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Outcome is what a client knows of a transaction's end.
type Outcome uint8

const (
	// Absent is a transaction that was rolled back, failed, or given up before anything was sent that could have committed it.
	Absent Outcome = iota
	// Unknown is one for which what could have committed it was sent and not answered.
	Unknown
	// Present is one whose commit was acknowledged.
	Present
)

// String is the outcome's name.
func (o Outcome) String() string { return [...]string{"absent", "unknown", "present"}[o] }

// Key names a transaction. Place is the database it was written in.
type Key struct{ Place, Client, N int }

// Rows is how much of a transaction was found: so many rows, which stand for Of different parts.
type Rows struct{ Count, Of int }

// Fault is what is wrong with a transaction. The zero value is nothing.
type Fault string

// The faults.
const (
	Lost     Fault = "an acknowledged commit is lost"
	Revived  Fault = "a transaction that was not committed is there"
	Doubled  Fault = "a transaction is there more than once"
	Torn     Fault = "a transaction is there in part"
	Stranger Fault = "rows of a transaction that nobody made"
)

// Book holds the transactions of one run, in four bytes each. It is safe for concurrent use.
type Book struct {
	mu      sync.Mutex      // guards entries
	entries map[int][]entry // by client; transaction n is at n-1
}

type entry struct {
	parts   uint16
	place   uint8
	outcome Outcome
}

// NewBook returns an empty book.
func NewBook() *Book { return &Book{entries: map[int][]entry{}} }

// Begin enters a transaction of so many parts, in one of 256 places. A client's transactions are numbered from 1. As long as nothing
// else is said it is Absent.
func (b *Book) Begin(place, client, parts int) Key {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.entries[client] = append(b.entries[client], entry{parts: uint16(parts), place: uint8(place)})
	return Key{place, client, len(b.entries[client])}
}

// Set says what is known of a transaction now. It must be Unknown before anything is sent that may commit it.
func (b *Book) Set(k Key, o Outcome) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.entries[k.Client][k.N-1].outcome = o
}

// Count returns how many transactions have each outcome.
func (b *Book) Count() (absent, unknown, present int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var n [Present + 1]int
	for _, entries := range b.entries {
		for _, e := range entries {
			n[e.outcome]++
		}
	}
	return n[Absent], n[Unknown], n[Present]
}

// Judge says what is wrong with what was found of one transaction, for a ledger that is read piece by piece.
func (b *Book) Judge(k Key, r Rows) Fault {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.entry(k).check(r)
}

// entry has no parts for a transaction that nobody made.
func (b *Book) entry(k Key) entry {
	if entries := b.entries[k.Client]; k.N >= 1 && k.N <= len(entries) && int(entries[k.N-1].place) == k.Place {
		return entries[k.N-1]
	}
	return entry{}
}

// Faults returns what is wrong with each transaction that has a fault, and with all rows that no transaction of the book has written.
func (b *Book) Faults(found Found) map[Key]Fault {
	b.mu.Lock()
	defer b.mu.Unlock()
	faults := map[Key]Fault{}
	for client, entries := range b.entries {
		for i, e := range entries {
			k := Key{int(e.place), client, i + 1}
			if fault := e.check(found[k]); fault != "" {
				faults[k] = fault
			}
		}
	}
	for k := range found {
		if b.entry(k).parts == 0 {
			faults[k] = Stranger
		}
	}
	return faults
}

// Compare describes the Faults, in order, and says how many of the unknown transactions turned out to be there.
func (b *Book) Compare(found Found) (problems []string, committed int) {
	faults := b.Faults(found)
	b.mu.Lock()
	defer b.mu.Unlock()
	for k, rows := range found {
		if b.entry(k).outcome == Unknown && rows.Count > 0 && faults[k] == "" {
			committed++
		}
	}
	for _, k := range slices.SortedFunc(maps.Keys(faults), compareKeys) {
		e := b.entry(k)
		problems = append(problems, fmt.Sprintf("database %d client %d transaction %d: %s (expected %s of %d parts, found %d)",
			k.Place, k.Client, k.N, faults[k], e.outcome, e.parts, found[k].Count))
	}
	return problems, committed
}

func compareKeys(x, y Key) int {
	return slices.Compare([]int{x.Place, x.Client, x.N}, []int{y.Place, y.Client, y.N})
}

// JudgeRow says what is wrong with a transaction of one row, for a run that keeps its own records instead of a Book.
func JudgeRow(o Outcome, found Rows) Fault {
	return entry{parts: 1, outcome: o}.check(found)
}

// check says what is wrong with what was found of a transaction.
func (e entry) check(r Rows) Fault {
	whole := r.Count == int(e.parts) && r.Of == int(e.parts)
	switch {
	case r.Count == 0 && e.outcome == Present:
		return Lost
	case r.Count == 0 || whole && e.outcome != Absent:
		return ""
	case e.parts == 0:
		return Stranger
	case whole:
		return Revived
	case r.Count > r.Of:
		return Doubled
	}
	return Torn
}
