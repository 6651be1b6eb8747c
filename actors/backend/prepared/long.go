package prepared

import (
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
)

// LongParse is a Parse that is too long to wait for. Its text goes on to the server piece by piece, as it arrives. A copy is collected
// on the way only if the Budget has room for it, and it counts there from the first byte on.
//
// The caller gives every piece of the text to Add, after it has shown that piece to Analyse, and then calls Finish.
// If the lease ends before that, it calls Abandon.
type LongParse struct {
	names *Names
	// collected holds the text so far, after prefixLen bytes that make it a key of the Store. It is nil if no copy is made.
	collected []byte
	prefixLen int
	isUnnamed bool
	isRefused bool
	// missing counts the bytes of the text that are yet to be added.
	missing int
	// hasJob is set once Analyse has returned one, and found once that has been applied.
	hasJob bool
	found  *analysis

	// For the unnamed statement: its Names.change, and the bytes that were added to the Budget for it.
	change   uint32
	reserved int
	// isBorrowed says that collected is from Budget.Borrow, because there is room to analyse the text, but not to keep it.
	isBorrowed bool

	// For a named statement: the client's name and the server's. Until Finish both refer to a Statement without a text.
	owned *owned
	entry *entry
}

// BeginLongUnnamed notes that a Parse of the unnamed statement is sent to c as it is. textLen is the length of what follows the name.
func (n *Names) BeginLongUnnamed(c *Cache, textLen int, facts sqltext.Facts) *LongParse {
	n.dropLongText() // The new text has more use for the room than the one that it replaces.
	n.ParseUnnamed(c, nil, facts)
	long := &LongParse{names: n, isUnnamed: true, change: n.change, missing: textLen}
	switch {
	case textLen > MaxClientBytes:
	case n.store.Budget.SparesLong(textLen):
		long.collected = n.store.Budget.Allocate(textLen)
		long.reserved = cap(long.collected)
		n.store.Budget.Add(long.reserved)
	default:
		long.collected = n.store.Budget.Borrow(textLen)
		long.isBorrowed = long.collected != nil
	}
	return long
}

// dropLongText gives the memory of the unnamed statement to the next LongParse, if its text is long.
func (n *Names) dropLongText() {
	if len(n.text) > sqltext.MaxRead {
		n.store.Budget.Recycle(n.text)
		n.text = nil
		n.kept = false
	}
}

// BeginLongNamed is Names.Parse for a statement whose text is yet to come. It appends what takes the place of the Parse's header and name.
func (n *Names) BeginLongNamed(out []byte, c *Cache, name []byte, textLen int, env string, limit int) ([]byte, *LongParse) {
	long := &LongParse{names: n, missing: textLen}
	if n.Has(name) {
		return appendParseHead(beginDuplicate(out, c, name), taken, textLen), long
	}
	arriving := &Statement{arrivingBytes: textLen}
	if !n.hasRoomFor(name, textLen) || !n.store.Budget.Fits(arriving.cost(len(name))) {
		long.isRefused = true
		return refuse(out, c, pgerr.TooManyStatements()), long
	}
	o := &owned{name: string(name), st: arriving, shape: new(shape), holding: n.present(c)}
	out, e := c.addEntry(out, o, nil, limit, op{names: n, now: o})
	o.serial = e.serial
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

// IsUnnamed reports whether it is a Parse of the unnamed statement.
func (p *LongParse) IsUnnamed() bool { return p.isUnnamed }

// Add takes the next piece of the text.
func (p *LongParse) Add(piece []byte) {
	if p.wasUndone() {
		p.Abandon()
	}
	p.missing -= len(piece)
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

// Finish is called after the last piece. It appends what must follow the Parse. code is as for Analyse.
func (p *LongParse) Finish(out []byte, c *Cache, code *catalog.Catalog) []byte {
	if job := p.Analyse(nil, code); job != nil { // The text has come in one piece, so it is no longer than a buffer.
		job.Run()
		job.Apply()
	}
	collected := p.collected
	p.Abandon()
	switch {
	case p.found == nil || p.wasUndone():
		return out
	case p.owned != nil:
		return p.finishNamed(out, c)
	}
	n := p.names
	n.facts = p.found.facts
	n.reach = new(p.found.reach)
	if collected != nil {
		n.text = collected
		n.kept = true
		n.charge()
	}
	return out
}

// finishNamed gives the name its real statement, which other clients may have already.
func (p *LongParse) finishNamed(out []byte, c *Cache) []byte {
	n, o, e := p.names, p.owned, p.entry
	statement := n.store.internAnalysed(p.found, p.prefixLen)
	defer n.store.release(statement)

	n.remove(o.name)
	o.st = statement
	n.add(o)
	if !e.present || c.Conversation.HasLostTrack() { // the connection's accounts are void, so nothing more may be noted in them
		o.shape.state = lost
		return out
	}
	if older := c.first[statement]; older != nil {
		out = c.close(out, older)
	}
	c.remove(e, c.store)
	e.st = statement
	e.reading = c.readingOf(statement)
	c.add(e)
	return c.describe(out, e.name, e.shape)
}

// Abandon lets go of the copy.
func (p *LongParse) Abandon() {
	p.names.store.Budget.Add(-p.reserved)
	p.reserved = 0
	if p.isBorrowed {
		p.names.store.Budget.Return(p.collected)
		p.isBorrowed = false
	}
	p.collected = nil
}

// UnnamedIsOnlyHere reports whether the client has an unnamed statement whose text is not kept. It is lost with the server connection.
func (n *Names) UnnamedIsOnlyHere() bool { return n != nil && n.exists && n.here && !n.kept }

// UnnamedShouldStay reports whether the client has an unnamed statement that no other server connection could be given, because its
// text is not kept, or one so long that sending it again would take much memory.
func (n *Names) UnnamedShouldStay() bool {
	isEasyToMove := n.kept && len(n.text) <= MaxCacheBytes
	return n.exists && n.here && !isEasyToMove
}
