// Package senterrors keeps the errors that Fencepost has lately sent to clients, so that the status page can begin with them
// (docs/dev/decisions/0077-findings-and-lost-commits.md).
package senterrors

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/internal/pgerr"
	"fencepost/internal/safetext"
)

const (
	// Window is how long an error is reported.
	Window = time.Minute
	// Capacity is the number of failures that a Log keeps, and also the number of routine errors.
	Capacity = 1000
	// maxTextBytes bounds each text, because clients and servers choose them.
	maxTextBytes = 400
)

// Recipient is the client that got an error. Its fields are empty as far as its login had not come.
type Recipient struct {
	User, Database string
	// Shard and ServerUser are set once the client has a pool.
	Shard, ServerUser string
}

// Entry is one error. Its texts are short, and safe to print on one line.
type Entry struct {
	Recipient
	pgerr.Origin
	At time.Time
	// Code is the SQLSTATE that the client got.
	Code string
	// Kind is equal for errors that differ only in names and figures.
	Kind string
	// Message may be shown to anybody who sees the names of databases and users.
	Message string
	// FullText has the message with its quoted values and its detail, which may contain a client's address or a setting's value.
	// It is empty if it would add nothing.
	FullText string
	// Advice says what to do. It may be empty.
	Advice string
	// Condition and Remedy are those of pgerr.Condition, if there is a ServerCode.
	Condition, Remedy string
	// MayQuoteData says that Kind, Message and Advice must not be sent to other members.
	MayQuoteData bool
}

// Recent are the errors of the last Window, the oldest first. A list with Capacity entries may lack older ones.
type Recent struct {
	// Failures show that Fencepost or a server could not serve a client.
	Failures []Entry
	// Routine errors also occur in a healthy system, for example after a mistyped password.
	Routine []Entry
	// Totals also count the errors that have no entry. IsPartial is set if there were too many classes to count all.
	Totals    []Total
	IsPartial bool
}

// Log collects the errors of all event loops. The zero value is empty. It is safe for any goroutine.
type Log struct {
	mu sync.Mutex // guards all fields; nothing blocks while it is held
	// The rings are separate so that a port scanner cannot displace the errors of an outage.
	failures, routine ring
	totals            totals
	refusedLogins     map[string]uint64
	added             atomic.Uint64
}

// Add notes that a client is sent e. A nil Log drops it.
func (l *Log) Add(to Recipient, e *pgerr.Error) {
	if l == nil || e.IsRequested() {
		return
	}
	isFailure := e.IsFailure(to.Shard != "")
	entry := newEntry(to, e, isFailure)
	entry.MayQuoteData = e.Native().MayQuoteData()
	entry.setOrigin(e.Native().Origin, e.Native().Message)
	l.count(to, entry.Kind)
	l.add(entry, isFailure)
}

// CountFailed counts a server's error for a statement. Every one counts, because only later ones show that a statement keeps failing.
// It returns how many the pool has had with this code in the last Window.
func (l *Log) CountFailed(to Recipient, code string) int {
	if l == nil || !pgerr.ValidCode(code) {
		return 0
	}
	return l.count(to, code)
}

func (l *Log) count(to Recipient, kind string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.totals.add(to, kind, time.Now())
}

// AddBroken notes a server's error for a statement that keeps failing. It is a routine error, because it may be the application's fault.
// The server's words can quote the statement's values, so they are only in FullText, and lack what they have in quotes.
func (l *Log) AddBroken(to Recipient, from pgerr.Origin, shape, message string) {
	if l == nil {
		return
	}
	entry := newCountedEntry(to, from, "a statement keeps failing", message)
	entry.Advice = "For the statement and the server's own words, run fencepost explain on this member. SHOW QUERIES counts the errors of each statement."
	entry.FullText += " (in: " + short(shape) + ")"
	l.add(entry, false)
}

// AddEnded is like AddBroken, for a server's FATAL error that is passed on to the client.
func (l *Log) AddEnded(to Recipient, from pgerr.Origin, message string) {
	if l != nil {
		l.add(newCountedEntry(to, from, "the server ends their sessions", message), false)
	}
}

// newCountedEntry is for an error that CountFailed has counted.
func newCountedEntry(to Recipient, from pgerr.Origin, summary, message string) Entry {
	entry := newEntry(to, pgerr.FromServer(pgerr.SeverityError, from.ServerCode, summary, "", ""), false)
	entry.Kind = entry.Code
	entry.FullText = short(withoutValues(message, to))
	entry.setOrigin(from, message)
	return entry
}

func (e *Entry) setOrigin(from pgerr.Origin, message string) {
	e.Origin = from
	e.Application = short(from.Application)
	e.Condition, e.Remedy = pgerr.Condition(from.ServerCode, message)
}

func (l *Log) add(entry Entry, isFailure bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.added.Add(1)
	entry.At = time.Now()
	if isFailure {
		l.failures.add(entry)
	} else {
		l.routine.add(entry)
	}
}

// Added grows with each new entry.
func (l *Log) Added() uint64 { return l.added.Load() }

// Recent returns a copy.
func (l *Log) Recent() Recent {
	since := time.Now().Add(-Window)
	l.mu.Lock()
	defer l.mu.Unlock()
	return Recent{Failures: l.failures.after(since), Routine: l.routine.after(since),
		Totals: l.totals.recent(time.Now()), IsPartial: l.totals.dropped.After(since)}
}

func newEntry(to Recipient, sent *pgerr.Error, isFailure bool) Entry {
	e := sent.Native()
	message := e.Message
	fullText := strings.TrimSuffix(message+": "+e.Detail, ": ")
	if !isFailure && !e.DetailHasNoSecret {
		// These errors repeat what a client has sent. Their details are left out, since they can have any part of a connection string.
		message = withoutValues(message, to)
		fullText = e.Message
	}
	if fullText == message {
		fullText = ""
	}
	return Entry{
		Recipient: Recipient{User: short(to.User), Database: short(to.Database), Shard: to.Shard, ServerUser: short(to.ServerUser)},
		Code:      sent.Code,
		Kind:      short(e.Code + fixedPart(e.Message)),
		Message:   short(message),
		FullText:  short(fullText),
		Advice:    short(e.Advice()),
	}
}

// quotes are the quotation marks of PostgreSQL's messages, in all languages.
const quotes = `"«»„“”`

// fixedPart is the beginning of a message, up to the first place where a name or a figure can be.
func fixedPart(message string) string {
	if i := strings.IndexAny(message, quotes+":0123456789"); i >= 0 {
		return message[:i]
	}
	return message
}

// withoutValues leaves out what a message has in quotes, unless that is the client's user or database. It takes everything from the
// first quote to the last, because a value can contain quotes itself.
func withoutValues(message string, to Recipient) string {
	first := strings.IndexAny(message, quotes)
	if first < 0 {
		return message
	}
	last := strings.LastIndexAny(message, quotes)
	name := strings.Trim(message[first:last], quotes)
	if name == to.User || name == to.Database {
		return message
	}
	return message[:first] + `"..."` + strings.TrimLeft(message[last:], quotes)
}

// short returns a copy, so that an entry does not keep the memory of a longer text.
func short(text string) string {
	if len(text) > maxTextBytes {
		text = text[:maxTextBytes] + "..."
	}
	return strings.Clone(safetext.Line(strings.ToValidUTF8(text, "?")))
}

// ring has the last Capacity entries. Once it is full, the oldest one is at next.
type ring struct {
	entries []Entry
	next    int
}

func (r *ring) add(e Entry) {
	if len(r.entries) < Capacity {
		r.entries = append(r.entries, e)
		return
	}
	r.entries[r.next] = e
	r.next = (r.next + 1) % Capacity
}

func (r *ring) after(since time.Time) []Entry {
	all := slices.Concat(r.entries[r.next:], r.entries[:r.next])
	return slices.DeleteFunc(all, func(e Entry) bool { return !e.At.After(since) })
}
