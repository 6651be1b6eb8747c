package prepared

import (
	"math"
	"strconv"
	"strings"

	"fencepost/internal/cacheline"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// owned is a client's named statement.
type owned struct {
	name    string
	st      *Statement
	shape   *shape // what the client's Parse resolved
	holding *holding
	serial  uint64 // of the client's Parse
	// pathID is the searchPath.id of the statement's Parse or last Bind. pathChangedAt is the Clock when the client changed to that path, or
	// 0 if it is still that of the Parse.
	pathID, pathChangedAt uint64
	// isShapeSettled says that no earlier description can replace shape any more (matchearlierdescribe.go).
	isShapeSettled bool
	// mayBeExposed says that the server may have a copy under this very name (sqlexecutebyname.go).
	mayBeExposed bool
}

// holding is the time in which a client held the server connection on which it parsed. The Parse saw what the client's transaction
// had defined, which other connections see only once that has committed: for them it has happened when the holding has ended.
type holding struct {
	connection uint64 // Cache.id
	ended      uint64 // by the Clock
}

// present is the holding of c that is under way.
func (n *Names) present(c *Cache) *holding {
	if n.holding == nil {
		n.holding = &holding{connection: c.id, ended: math.MaxUint64}
	}
	return n.holding
}

// preferringHoldings is for how many holdings behind its Parse a client prefers its last server connection, since any other costs a Parse.
// Later it takes any, so that those which a pool does not need fall idle.
const preferringHoldings = 128

// Released notes that the client holds its server connection no more, whose number that was. n may be nil.
func (n *Names) Released(backend uint64) {
	if n == nil {
		return
	}
	if n.holding != nil {
		n.holding.ended, n.holding = n.store.Clock.Add(1), nil
		n.preferring = preferringHoldings
	}
	n.preferred = 0
	if n.preferring > 0 {
		n.preferring, n.preferred = n.preferring-1, backend
	}
}

// Preferred is the number of the server connection that the client should get if that is idle; 0: any. n may be nil.
func (n *Names) Preferred() uint64 {
	if n == nil {
		return 0
	}
	return n.preferred
}

// Begin notes that a client begins to hold the server connection of c, before anything else is done with either. n is nil if the client
// has had no statements.
func (s *Store) Begin(c *Cache, n *Names) {
	if n != nil {
		if n.holding != nil { // its last connection was lost
			n.Released(0)
		}
		n.NoteNewBackend()
	}
	if c.store != s {
		s.unpack(c)
	}
	if c.id == 0 {
		c.id = s.Clock.Add(1)
	}
	c.NoteTransactionsEnded(false) // as far as anybody knows, if the last holder left in the middle of a transaction
	c.Rested()
	c.held++
	c.since, c.reading.ChangeID = s.Clock.Load(), 0
	c.path = searchPath{changedAt: c.since}
}

// serves is the rule: it reports whether a Bind of o may go to e, which fits its shape. A server sees what others have committed before
// its transaction began, and perhaps no more: for other connections' clients e was parsed when its holding began.
func (c *Cache) serves(e *cacheEntry, o *owned) bool {
	later := e.leaseStartClock >= o.holding.ended || c.id == o.holding.connection && e.parseClock >= o.serial
	return later && e.parseContext == c.parseContextFor(e.statement) && !e.mustReparse
}

// Verdict says whether a message that names a statement may be sent.
type Verdict uint8

// The verdicts.
const (
	Unowned Verdict = iota // the client has no such statement: the server will say so
	Ready                  // behind what was appended
	Wait                   // not before the server has described the statement (Cache.Asked)
	Changed                // under an unused name: the client's statement is out of date, and hears so. It is on record as sent
)

// need appends what makes the server have a statement that serves o. At most limit statements stay beside it. If the text has other
// columns by now, the client's statement is out of date.
func (c *Cache) need(out []byte, o *owned, limit int) ([]byte, *cacheEntry, Verdict) {
	c.refreshParseContext()
	var stale *cacheEntry
	for e := c.byStatement[o.st]; e != nil; e = e.nextSameText {
		if !o.fits(e) {
			continue
		}
		if c.serves(e, o) {
			c.recordUse(e, o)
			return out, e, Ready
		}
		stale = e
	}
	switch m := c.missed; {
	case c.asked > 0:
		return wire.AppendFlush(out), nil, Wait
	case m.isDescribedCopyOf(o.st) && !o.fits(m):
		out = c.close(out, m)
		c.outOfDate()
		return out, nil, Changed
	}
	out, e := c.parse(out, o, stale, limit, op{})
	c.missed = e
	if o.shape.state == lost { // nothing was resolved that the client could know of
		o.shape = e.shape
	}
	return wire.AppendFlush(c.describe(out, e.name, e.shape)), nil, Wait
}

// outOfDate notes a message that names no statement of the server's, and whose client hears that the columns have changed.
func (c *Cache) outOfDate() {
	c.sent(refused, op{refusal: pgerr.ResultTypeChanged(), code: pgerr.InvalidStatementName})
}

// parse appends a Parse of o in place of the statement replaced, which may be nil. It is the client's own if own has its names.
func (c *Cache) parse(out []byte, o *owned, replaced *cacheEntry, limit int, own op) ([]byte, *cacheEntry) {
	out, e := c.addEntry(out, o, replaced, limit, own)
	return appendParse(out, e.name, o.typedText()), e
}

// typedText is the text for a Parse, with the types of parameters that the client's own Parse has resolved.
func (o *owned) typedText() string {
	text := o.st.text
	if o.shape.state == known { // a ParameterDescription lists the types as a Parse does
		text = text[:strings.IndexByte(text, 0)+1] + o.shape.types.Value()
	}
	return text
}

// addEntry notes the Parse that parse appends, and appends the Closes that make room for it.
func (c *Cache) addEntry(out []byte, o *owned, replaced *cacheEntry, limit int, own op) ([]byte, *cacheEntry) {
	c.refreshParseContext()
	if replaced != nil {
		out = c.close(out, replaced)
	}
	for c.oldest != nil && (c.count >= limit || c.bytes+o.st.size() > MaxCacheBytes) {
		c.counts.Evictions++
		out = c.close(out, c.oldest)
	}
	c.counts.Misses++
	e := cacheline.NewPadded(cacheEntry{statement: o.st, shape: new(shape), parseContext: c.parseContextFor(o.st), leaseStartClock: c.since, parseClock: c.store.Clock.Add(1), lastUsedLease: c.held})
	if replaced != nil {
		e.name = replaced.name
	} else {
		e.name = Prefix + strconv.FormatUint(e.parseClock, 36)
	}
	c.add(e)
	message := addedParse
	if own.names != nil {
		message = clientsParse
	}
	own.parsed = e
	c.sent(message, own)
	return out, e
}

func (c *Cache) close(out []byte, e *cacheEntry) []byte {
	c.sent(addedClose, op{closed: e})
	e.statement.refs++ // the op's
	c.remove(e, c.store)
	return appendClose(out, e.name)
}

// isDescribedCopyOf reports whether the server connection has st prepared as e, and has described it. e may be nil.
func (e *cacheEntry) isDescribedCopyOf(st *Statement) bool {
	if e == nil || !e.isCached {
		return false
	}
	return e.statement == st && e.shape.state == known
}
