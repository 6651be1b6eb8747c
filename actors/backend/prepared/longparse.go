package prepared

import (
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
)

// LongParse is a Parse that is too long to be buffered before it is forwarded. Its text goes to the server in chunks, as it arrives. A copy
// is collected on the way only if the Budget has room for it, and that room is taken in full before the first chunk.
//
// The caller passes each chunk to AddChunk, and calls Finish after the last chunk. It offers each chunk to AnalysisJobIfComplete first, so
// that the text can be analysed outside the event loop. If the lease ends before the last chunk, the caller calls Abandon.
type LongParse struct {
	names *Names
	// collected holds the text so far. For a named statement, prefixLen bytes precede the text and make it a key of the Store. collected is
	// nil if no copy is made.
	collected []byte
	prefixLen int
	isUnnamed bool
	isRefused bool
	// missingBytes counts the bytes of the text that are yet to be added.
	missingBytes int
	// hasJob is set once AnalysisJobIfComplete has returned a job. analysis is set once that job has been applied.
	hasJob   bool
	analysis *textAnalysis

	// Only for the unnamed statement: Names.change as of this Parse, and the bytes that were charged to the Budget for the copy.
	change        uint32
	reservedBytes int
	// isBorrowed says that collected is from Budget.Borrow, because there is room to analyse the text, but not to keep it.
	isBorrowed bool

	// Only for a named statement: the client's record of it, and the server connection's cache entry. Until Finish, both refer to a
	// Statement without a text.
	owned *owned
	entry *cacheEntry
}

// BeginLongUnnamed begins a LongParse for the unnamed statement. It notes that the Parse goes unchanged to the server connection whose
// Cache is c. textLen is the length of what follows the statement's name in the message.
func (n *Names) BeginLongUnnamed(c *Cache, textLen int, facts sqltext.Facts) *LongParse {
	n.dropLongText() // The new text needs the memory more than the text that it replaces.
	n.NoteUnnamedParse(c, nil, facts)
	long := &LongParse{names: n, isUnnamed: true, change: n.change, missingBytes: textLen}
	switch {
	case textLen > MaxClientBytes:
	case n.store.Budget.SparesLong(textLen):
		long.collected = n.store.Budget.Allocate(textLen)
		long.reservedBytes = cap(long.collected)
		n.store.Budget.Add(long.reservedBytes)
	default:
		long.collected = n.store.Budget.Borrow(textLen)
		long.isBorrowed = long.collected != nil
	}
	return long
}

// dropLongText drops the text of the unnamed statement if that text is long, and recycles its memory for the next LongParse.
func (n *Names) dropLongText() {
	if len(n.text) > sqltext.MaxAnalyzedBytes {
		n.store.Budget.Recycle(n.text)
		n.text = nil
		n.hasText = false
	}
}

// BeginLongNamed is like Parse, for a named statement whose text has not arrived yet. It appends the bytes that replace the header and the
// name of the client's Parse.
func (n *Names) BeginLongNamed(out []byte, c *Cache, name []byte, textLen int, env string, limit int) ([]byte, *LongParse) {
	long := &LongParse{names: n, missingBytes: textLen}
	if n.Has(name) {
		return appendParseHead(beginDuplicate(out, c, name), taken, textLen), long
	}
	arriving := &Statement{arrivingBytes: textLen}
	if !n.hasRoomFor(name, textLen) || !n.store.Budget.Fits(arriving.cost(len(name))) {
		long.isRefused = true
		return refuse(out, c, pgerr.TooManyStatements()), long
	}
	o := &owned{name: string(name), st: arriving, shape: new(shape), holding: n.present(c), pathID: c.path.id()}
	out, e := c.addEntry(out, o, nil, limit, op{names: n, now: o})
	o.serial = e.parseClock
	e.shape = o.shape
	n.add(o)

	long.owned = o
	long.entry = e
	long.prefixLen = len(env) + 1
	long.collected = append(append(make([]byte, 0, long.prefixLen+textLen), env...), 0)
	return appendParseHead(out, e.name, textLen), long
}

// IsRefused reports whether a failing message has taken the place of the Parse. The text must then not be sent.
func (p *LongParse) IsRefused() bool { return p.isRefused }

// IsUnnamed reports whether p is a Parse of the unnamed statement.
func (p *LongParse) IsUnnamed() bool { return p.isUnnamed }

// AddChunk takes the next chunk of the text.
func (p *LongParse) AddChunk(piece []byte) {
	if p.wasUndone() {
		p.Abandon()
	}
	p.missingBytes -= len(piece)
	if p.collected != nil && !p.hasJob {
		p.collected = append(p.collected, piece...)
	}
}

// wasUndone reports whether the server skips the Parse because an earlier message has failed.
func (p *LongParse) wasUndone() bool {
	if p.owned != nil {
		return p.names.byName[p.owned.name] != p.owned
	}
	return p.names.change != p.change
}

// Finish must be called after the last chunk. It appends the messages that must follow the Parse. The catalog is used to analyse the text,
// and may be nil.
func (p *LongParse) Finish(out []byte, c *Cache, code *catalog.Catalog) []byte {
	if job := p.AnalysisJobIfComplete(nil, code); job != nil { // The text has arrived in one chunk, so it is no longer than a buffer.
		job.Run()
		job.Apply()
	}
	collected := p.collected
	p.Abandon()
	switch {
	case p.analysis == nil || p.wasUndone():
		return out
	case p.owned != nil:
		return p.finishNamed(out, c)
	}
	n := p.names
	n.facts = p.analysis.facts
	n.sideEffects = new(p.analysis.sideEffects)
	if collected != nil {
		n.text = collected
		n.hasText = true
		n.updateUnnamedBudget()
	}
	return out
}

// finishNamed replaces the placeholder Statement with the real Statement, which other clients may already share.
func (p *LongParse) finishNamed(out []byte, c *Cache) []byte {
	n, o, e := p.names, p.owned, p.entry
	statement := n.store.internAnalysed(p.analysis, p.prefixLen)
	defer n.store.release(statement)

	n.remove(o.name)
	o.st = statement
	n.add(o)
	if !e.isCached || c.Conversation.CannotMatchAnswers() { // The connection's bookkeeping is invalid, so nothing more may be recorded in it.
		o.shape.state = lost
		return out
	}
	if older := c.byStatement[statement]; older != nil {
		out = c.close(out, older)
	}
	c.remove(e, c.store)
	e.statement = statement
	e.parseContext = c.parseContextFor(statement)
	c.add(e)
	return c.describe(out, e.name, e.shape)
}

// Abandon releases the collected copy of the statement's text, and returns its memory to the Budget that all clients' statements share.
func (p *LongParse) Abandon() {
	p.names.store.Budget.Add(-p.reservedBytes)
	p.reservedBytes = 0
	if p.isBorrowed {
		p.names.store.Budget.Return(p.collected)
		p.isBorrowed = false
	}
	p.collected = nil
}

// UnnamedExistsOnlyOnBackend reports whether the client has an unnamed statement whose text is not kept. The statement is then lost with
// the server connection.
func (n *Names) UnnamedExistsOnlyOnBackend() bool {
	return n != nil && n.exists && n.here && !n.hasText
}

// UnnamedNeedsSameBackend reports whether the client has an unnamed statement that should not move to another server connection. Either its
// text is not kept, or the text is so long that sending it again would take much memory.
func (n *Names) UnnamedNeedsSameBackend() bool {
	isEasyToMove := n.hasText && len(n.text) <= MaxCacheBytes
	return n.exists && n.here && !isEasyToMove
}
