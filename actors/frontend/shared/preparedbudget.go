package shared

import (
	"hash/maphash"
	"sync"

	"fencepost/actors/backend/prepared"
)

// statementBudget implements prepared.Budget, and enforces max_prepared_bytes. Event loops that ask at the same moment may exceed the limit
// by one statement each.
type statementBudget struct{ deps *Deps }

func (b statementBudget) Add(bytes int) { b.deps.PreparedBytes.Add(int64(bytes)) }

func (b statementBudget) Spares(bytes int) bool {
	return b.Fits(bytes + int(b.deps.Settings.Load().MaxPreparedBytes/2))
}

func (b statementBudget) SparesLong(bytes int) bool {
	return b.Fits(bytes + int(b.deps.Settings.Load().MaxPreparedBytes/8*7))
}

func (b statementBudget) Fits(bytes int) bool {
	limit := b.deps.Settings.Load().MaxPreparedBytes
	return limit == 0 || b.deps.PreparedBytes.Load()+int64(bytes) <= limit
}

func (b statementBudget) Allocate(bytes int) []byte {
	return b.deps.longSQLBuffers.take(bytes, bytes+bytes/4)
}

func (b statementBudget) Recycle(memory []byte) { b.deps.longSQLBuffers.put(memory) }

// borrowedMemory counts the bytes that all event loops have borrowed for long texts that are analysed and then dropped.
type borrowedMemory struct {
	mutex sync.Mutex
	bytes int
}

// Borrow implements prepared.Budget. It lends a buffer for a long SQL text, or returns nil if there is no room. Together such buffers may
// take a sixteenth of max_prepared_bytes, which by default is enough for the longest text that could be kept.
func (b statementBudget) Borrow(bytes int) []byte {
	borrowed := &b.deps.borrowed
	borrowed.mutex.Lock()
	defer borrowed.mutex.Unlock()
	room := int(b.deps.Settings.Load().MaxPreparedBytes/16) - borrowed.bytes
	if bytes > room || !b.Fits(bytes) {
		return nil
	}
	memory := b.deps.longSQLBuffers.take(bytes, min(2*bytes, room))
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

// NewStatementStore returns a store for the prepared statements of one event loop.
func (d *Deps) NewStatementStore() prepared.Store {
	return prepared.Store{Budget: statementBudget{d}, Clock: &d.parseClock, Seed: maphash.MakeSeed()}
}
