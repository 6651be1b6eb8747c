package shared

import (
	"hash/maphash"
	"sync"

	"fencepost/actors/backend/prepared"
)

// statementBudget is max_prepared_bytes. Loops that ask at the same moment may exceed it by one statement each.
type statementBudget struct{ deps *Deps }

func (b statementBudget) Add(bytes int) { b.deps.StatementBytes.Add(int64(bytes)) }

func (b statementBudget) Spares(bytes int) bool {
	return b.Fits(bytes + int(b.deps.Settings.Load().MaxStatementBytes/2))
}

func (b statementBudget) SparesLong(bytes int) bool {
	return b.Fits(bytes + int(b.deps.Settings.Load().MaxStatementBytes/8*7))
}

func (b statementBudget) Fits(bytes int) bool {
	limit := b.deps.Settings.Load().MaxStatementBytes
	return limit == 0 || b.deps.StatementBytes.Load()+int64(bytes) <= limit
}

func (b statementBudget) Allocate(bytes int) []byte {
	return b.deps.spareTexts.take(bytes, bytes+bytes/4)
}

func (b statementBudget) Recycle(memory []byte) { b.deps.spareTexts.put(memory) }

// borrowedMemory is what all event loops have borrowed for long texts that are analysed and then dropped.
type borrowedMemory struct {
	mutex sync.Mutex
	bytes int
}

// Borrow implements prepared.Budget. The share is a sixteenth, which by default has room for the longest text that could be kept.
func (b statementBudget) Borrow(bytes int) []byte {
	borrowed := &b.deps.borrowed
	borrowed.mutex.Lock()
	defer borrowed.mutex.Unlock()
	room := int(b.deps.Settings.Load().MaxStatementBytes/16) - borrowed.bytes
	if bytes > room || !b.Fits(bytes) {
		return nil
	}
	memory := b.deps.spareTexts.take(bytes, min(2*bytes, room))
	borrowed.bytes += cap(memory)
	b.Add(cap(memory))
	return memory
}

// Return implements prepared.Budget.
func (b statementBudget) Return(memory []byte) {
	borrowed := &b.deps.borrowed
	borrowed.mutex.Lock()
	defer borrowed.mutex.Unlock()
	borrowed.bytes -= cap(memory)
	b.Recycle(memory)
	b.Add(-cap(memory))
}

// NewStatementStore returns the prepared statements of one event loop.
func (d *Deps) NewStatementStore() prepared.Store {
	return prepared.Store{Budget: statementBudget{d}, Clock: &d.parses, Seed: maphash.MakeSeed()}
}
