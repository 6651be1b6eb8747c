package prepared

import (
	"slices"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
)

// MaxCacheBytes bounds the texts of the statements of one server connection.
const MaxCacheBytes = 8 << 20

// maxSpareOps is the room for ops that a connection keeps when none is open: a deep pipeline is rare.
const maxSpareOps = 64

// Cache is what one server connection has: its statements under names of ours, least recently used first out. Conversation must
// be set before the first use; it and the cache are told of the same messages.
type Cache struct {
	Conversation *conversation.Conversation
	// counts is where the cache counts. SetContext sets it and reading.Values.
	counts  *Counts
	reading ParseContext
	path    searchPath
	// plansDiscardedAt is the Clock at the last AppendDiscardPlans, or 0 if that has failed.
	plansDiscardedAt uint64
	// hadTemporarySchema is set once the connection has had temporary objects, because the server will not notice the next one.
	hadTemporarySchema bool
	// hasInspection is set while the connection has Fencepost's own query about the state of a session as a prepared statement.
	hasInspection bool

	store *Store
	id    uint64 // of the connection, from the Clock
	since uint64 // the Clock before the present holding began
	held  uint32 // the number of the present holding
	batch uint32 // that in which ParseContext.ChangeID was known to hold last
	// clientSince is the Clock before the first of the present client's consecutive holdings.
	clientSince uint64

	entryLRU

	ops  []op // those before head are over
	head int
	uses []statementUse // since the server was at rest

	missed   *cacheEntry // a message waits for it, and is no hit when it comes again
	asked    int         // Describes of ours that are unanswered
	sqlNames bool
}

// Counts are events of the caches of a pool.
type Counts struct {
	Hits      uint64 // messages that found their statement on the server connection
	Misses    uint64 // Parses of named statements sent to servers
	Evictions uint64
}

// op is a change that was sent and not answered.
type op struct {
	batch uint32
	// priorBytes is what the text of prior counts for in the Budget.
	priorBytes int32
	// Of the server connection: parsed is a statement it has when this succeeds, closed one that it has no more.
	parsed, closed *cacheEntry
	described      *shape // … that is asked for
	discardsPlans  bool
	// Of the client: a name is that of now, or no longer that of was; unnamed: it is a Parse of the unnamed statement.
	names    *Names
	now, was *owned
	unnamed  bool
	change   uint32
	follows  uint32 // the change that has made prior
	prior    unnamedStatement
	carried  bool // … sent by us, of what the client parsed on another server connection
	told     bool // the client's Describe of the unnamed statement of that change
	// refusal takes the place of the server's error, if that has the SQLSTATE code or code is empty.
	refusal *pgerr.Error
	code    string
}

// open are the ops that are not answered, oldest first.
func (c *Cache) open() []op { return c.ops[c.head:] }

func (c *Cache) sent(message conversation.PendingMessage, o op) {
	next := c.beginOp(message)
	o.batch = next.batch
	*next = o
}

// beginOp notes that a message is sent, and returns its op for the caller to fill in. An op is large, so that saves copies.
func (c *Cache) beginOp(message conversation.PendingMessage) *op {
	if len(c.ops) == cap(c.ops) && c.head > len(c.ops)/2 { // no growth while at most half of it is in use
		n := copy(c.ops, c.open())
		clear(c.ops[n:])
		c.ops, c.head = c.ops[:n], 0
	}
	c.ops = slices.Grow(c.ops, 1)[:len(c.ops)+1] // Ops are cleared when they are dropped.
	o := &c.ops[len(c.ops)-1]
	o.batch = c.Conversation.BatchNumber()
	c.Conversation.NoteSentStatementMessage(message)
	return o
}

// Unsure reports whether something was sent in an earlier batch of which it is not known whether it has happened.
func (c *Cache) Unsure() bool {
	return len(c.open()) > 0 && c.open()[0].batch != c.Conversation.BatchNumber()
}

// SetContext must be called before a client's message is noted. It says where to count, and gives the present ParseContext.SettingValues.
func (c *Cache) SetContext(counts *Counts, readingValues string) {
	c.counts = counts
	c.reading.SettingValues = readingValues
}

// HasInspection reports whether Fencepost's own query about the state of a session is prepared on the connection.
func (c *Cache) HasInspection() bool { return c.hasInspection }

// NoteInspection notes whether that query is prepared.
func (c *Cache) NoteInspection(isPrepared bool) { c.hasInspection = isPrepared }

// NoteTemporarySchema notes that the connection has had temporary objects.
func (c *Cache) NoteTemporarySchema() { c.hadTemporarySchema = true }

// HadTemporarySchema reports whether NoteTemporarySchema has been called.
func (c *Cache) HadTemporarySchema() bool { return c.hadTemporarySchema }

// SQLNames reports whether the server has statements made by SQL's PREPARE.
func (c *Cache) SQLNames() bool { return c.sqlNames }

// MayHaveSQLNames notes that a PREPARE may have run without its tag having been seen.
func (c *Cache) MayHaveSQLNames() { c.sqlNames = true }

// Len is the number of statements the server has under names of ours.
func (c *Cache) Len() int { return c.count }

// Rested notes that the server is at rest.
func (c *Cache) Rested() {
	c.missed = nil
	clear(c.uses)
	c.uses = c.uses[:0]
	if cap(c.uses) > maxSpareOps {
		c.uses = nil
	}
}

// done notes that the oldest op has happened.
func (c *Cache) done() {
	if len(c.open()) == 0 {
		return
	}
	o := &c.ops[c.head]
	if o.unnamed {
		o.names.pending--
		o.names.store.recycleUnnamedText(&o.prior)
	}
	if o.described != nil {
		c.asked--
		o.described.state = known
	}
	c.dropOldestOp()
}

// failed notes that the n oldest ops have not happened: the first because it failed, if first, the others because the
// server skips them.
func (c *Cache) failed(n int, first bool) {
	open := c.open()
	n = min(n, len(open))
	for i := n - 1; i >= 0; i-- {
		c.undo(&open[i], first && i == 0, open[n:])
	}
	for range n {
		c.dropOldestOp()
	}
}

func (c *Cache) undo(o *op, failed bool, later []op) {
	switch {
	case o.parsed != nil:
		c.remove(o.parsed, c.store)
	case o.closed != nil:
		c.add(o.closed)
	case o.described != nil:
		c.asked--
		o.described.state = lost
	case o.discardsPlans:
		c.plansDiscardedAt = 0
	}
	o.undoForClient(failed, later)
}

func (o *op) undoForClient(failed bool, later []op) {
	switch {
	case o.names == nil, o.told:
	case o.carried:
		o.names.pending--
		o.names.here = false
	case o.unnamed:
		o.names.undoUnnamedOp(o, failed, later)
	case o.now != nil:
		o.names.remove(o.now.name)
	default:
		o.names.add(o.was)
	}
}

// dropOldestOp releases and removes the oldest open op. There must be one.
func (c *Cache) dropOldestOp() {
	c.releaseOp(&c.ops[c.head])
	c.ops[c.head] = op{}
	c.head++
	if c.head == len(c.ops) {
		c.ops, c.head = c.ops[:0], 0
		if cap(c.ops) > maxSpareOps {
			c.ops = nil
		}
	}
}

// releaseOp releases the references of an op.
func (c *Cache) releaseOp(o *op) {
	if o.closed != nil {
		c.store.release(o.closed.statement)
	}
	if o.was != nil {
		o.was.st.closing--
		c.store.dropOversizedText(o.was.st)
		c.store.release(o.was.st)
	}
	if o.priorBytes != 0 {
		o.names.store.Budget.Add(-int(o.priorBytes))
	}
}

// Refusal is what takes the place of an error with the SQLSTATE code that answers the oldest op; nil if nothing does.
func (c *Cache) Refusal(code string) *pgerr.Error {
	open := c.open()
	if len(open) == 0 || open[0].code != "" && open[0].code != code {
		return nil
	}
	return open[0].refusal
}

// clear notes that all statements of the server are gone: DEALLOCATE ALL, DISCARD ALL. None was sent behind that (Names.Unsure).
func (c *Cache) clear() {
	c.sqlNames, c.hasInspection = false, false
	for c.oldest != nil {
		c.remove(c.oldest, c.store)
	}
}

// Drop lets go of everything: the connection is gone, or nothing certain is known of it any more. Unanswered ops are undone.
func (c *Cache) Drop() {
	c.failed(len(c.open()), false)
	for c.oldest != nil {
		c.remove(c.oldest, c.store)
	}
	c.uses, c.missed, c.asked = nil, nil, 0
}
