package prepared

import (
	"bytes"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// unnamedStatement tracks a client's unnamed prepared statement. exists is true if the client has one. text is valid only if hasText is
// true.
type unnamedStatement struct {
	text            []byte
	exists, hasText bool
	// described says that the client has had a description. text then has the resolved parameter types, and columnsHash is valid.
	described   bool
	ownsText    bool // only in an op: nothing else refers to the memory of text
	columnsHash uint64
	facts       sqltext.Facts
	// sideEffects is set for a long text that was analysed when it arrived.
	sideEffects *cachedSideEffects
}

// NoteNewBackend notes that the client holds a new server connection, whose unnamed statement belongs to another client. n may be nil.
func (n *Names) NoteNewBackend() {
	if n != nil {
		n.here = false
		n.checking = false
	}
}

// NoteSimpleQuery notes a Query, which drops the unnamed statement.
func (n *Names) NoteSimpleQuery() {
	n.dropLongText()
	n.exists = false
	n.hasText = false
	n.here = false
	if n.pending == 0 && cap(n.text)+cap(n.before) > maxSpareText {
		n.text = nil
		n.before = nil
	}
	n.change++
	n.updateUnnamedBudget()
}

// updateUnnamedBudget frees the SQL text of a replaced unnamed statement if it is long. It charges the current statement's text to the
// memory Budget if that text is long.
func (n *Names) updateUnnamedBudget() {
	if cap(n.before) > maxShortText {
		n.before = nil
	}
	long := 0
	switch {
	case cap(n.text) <= maxShortText:
	case n.hasText && !n.gone:
		long = cap(n.text)
	default:
		n.text = nil
	}
	if long != n.charged {
		n.store.Budget.Add(long - n.charged)
		n.charged = long
	}
}

// NoteUnnamedParse notes that a Parse of the unnamed statement is sent to c unchanged. text is nil if it is too long to be kept.
func (n *Names) NoteUnnamedParse(c *Cache, text []byte, facts sqltext.Facts) {
	o := c.beginOp(clientsParse)
	n.replaceUnnamed(&o.prior, text, facts, true)
	n.recordUnnamedOp(c, o)
}

// replaceUnnamed gives the client a new unnamed statement, and saves the old statement in *prior. The parameter here says that the server
// connection gets the new statement too.
func (n *Names) replaceUnnamed(prior *unnamedStatement, text []byte, facts sqltext.Facts, here bool) {
	n.saveUnnamed(prior)
	n.facts = facts
	n.sideEffects = nil
	if len(text) > maxShortText && !n.store.Budget.Spares(len(text)-n.charged) {
		text = nil
	}
	n.text = append(n.text[:0], text...)
	n.exists = true
	n.hasText = text != nil
	n.here = here
	n.described = false
	n.checking = false
}

// DefineUnnamedLocally is like NoteUnnamedParse, for a Parse that is not sent to any server. It must not be called while a change of a
// statement (an op) awaits the server's answer.
func (n *Names) DefineUnnamedLocally(text []byte) { n.defineUnnamed(text, sqltext.Analyze(text, nil)) }

func (n *Names) defineUnnamed(text []byte, facts sqltext.Facts) {
	n.replaceUnnamed(new(unnamedStatement), text, facts, false)
	n.change++
	n.updateUnnamedBudget()
}

// saveUnnamed copies the unnamed statement to prior, so that a change of it can be undone. The memory of the saved text belongs to that
// change (the op) until the server has answered it.
func (n *Names) saveUnnamed(prior *unnamedStatement) {
	*prior = n.unnamedStatement
	prior.ownsText = n.pending > 0
	if prior.ownsText {
		n.text = n.store.takeSpareBuffer()
	} else {
		n.text, n.before = n.before, n.text
	}
}

// maxSpareTexts bounds how many spare buffers for unnamed texts a Store keeps. Each buffer has at most maxSpareText bytes.
const maxSpareTexts = 1024

func (s *Store) takeSpareBuffer() (text []byte) {
	if n := len(s.spare); n > 0 {
		text, s.spare[n-1], s.spare = s.spare[n-1], nil, s.spare[:n-1]
	}
	return text
}

// recycleUnnamedText keeps for reuse the memory of an unnamed statement whose replacement can no longer be undone.
func (s *Store) recycleUnnamedText(u *unnamedStatement) {
	if len(u.text) > sqltext.MaxAnalyzedBytes { // Names.before never keeps so long a text.
		s.Budget.Recycle(u.text)
		return
	}
	hasUsefulSize := cap(u.text) > 0 && cap(u.text) <= maxSpareText
	if u.ownsText && hasUsefulSize && len(s.spare) < maxSpareTexts {
		s.spare = append(s.spare, u.text[:0])
	}
}

// recordUnnamedOp records o as the latest change of the unnamed statement.
func (n *Names) recordUnnamedOp(c *Cache, o *op) {
	n.pending++
	o.follows = n.change
	n.change++
	n.batch = c.Conversation.BatchNumber()
	o.names = n
	o.unnamed = true
	o.change = n.change
	n.updateUnnamedBudget()
	if cap(o.prior.text) > maxSpareText {
		n.chargeReplacedText(o)
	}
}

// chargeReplacedText accounts for the SQL text of the unnamed statement that the change o has replaced, because a batch can have any number
// of such texts. It charges the text to the memory Budget, or frees it if the Budget has no room. The text is needed only if the server
// skips o, and the client then binds the older statement without parsing it again.
func (n *Names) chargeReplacedText(o *op) {
	size, budget := cap(o.prior.text), n.store.Budget
	isShort := size <= maxShortText
	var hasRoom bool
	switch {
	case !o.prior.ownsText && isShort: // A client has only one short replaced text of this kind, in Names.before.
		return
	case !o.prior.ownsText: // The text's memory is already reserved, because it was the client's current text.
		hasRoom = true
	case isShort:
		hasRoom = budget.Spares(size)
	default:
		hasRoom = budget.SparesLong(size)
	}
	if !hasRoom {
		n.store.recycleUnnamedText(&o.prior)
		o.prior.text = nil
		o.prior.hasText = false
		return
	}
	o.priorBytes = int32(size)
	budget.Add(size)
}

// undoUnnamedOp undoes o, a change of the unnamed statement that the server has not carried out. If no later change was made, the previous
// statement is restored. Otherwise the next change takes over the previous statement, in case it must be undone too. A Parse that failed
// has dropped the previous statement, but a Parse that was skipped has not. The parameter later holds the changes that stay unanswered.
func (n *Names) undoUnnamedOp(o *op, failed bool, later []op) {
	n.pending--
	if failed {
		o.prior = unnamedStatement{}
	}
	if o.change == n.change {
		n.unnamedStatement, n.here, n.before = o.prior, false, nil // o.prior.text may share its memory with n.before
		n.change = o.follows
		n.updateUnnamedBudget()
		return
	}
	for i := range later {
		if l := &later[i]; l.names == n && l.follows == o.change {
			l.prior = o.prior
			l.follows = o.follows
			l.priorBytes, o.priorBytes = o.priorBytes, l.priorBytes
			return
		}
	}
}

// BackendHasUnnamed reports whether the server connection has the client's unnamed statement, ready for use. It is false while the
// statement's result columns on this connection have yet to be compared with those that the client was told.
func (n *Names) BackendHasUnnamed() bool { return n.here && !n.checking }

// HasEarlierBatchUnnamedChange reports whether a change of the unnamed statement from an earlier batch is still unanswered, so that the server may
// yet fail or skip it.
func (n *Names) HasEarlierBatchUnnamedChange(c *Cache) bool {
	return n.pending > 0 && n.batch != c.Conversation.BatchNumber()
}

// BackendUnnamedIsClients reports whether the server connection certainly has either the client's own unnamed statement or none. It is for
// a connection whose answers can no longer be matched to requests, and relies only on the client having kept that connection.
func (n *Names) BackendUnnamedIsClients() bool { return n.here && n.pending == 0 }

// NoteUnnamedClose notes that a Close of the unnamed statement is sent unchanged.
func (n *Names) NoteUnnamedClose(c *Cache) {
	o := c.beginOp(clientsClose)
	n.saveUnnamed(&o.prior)
	n.exists = false
	n.hasText = false
	n.here = false
	n.recordUnnamedOp(c, o)
}

// EnsureUnnamedOnBackend appends the messages that must be sent to c before a Bind or Describe of the unnamed statement. The verdict is
// Unowned if the client has no unnamed statement that could be given to this server connection.
func (n *Names) EnsureUnnamedOnBackend(out []byte, c *Cache) ([]byte, Verdict) {
	isBeingCompared := n.here && n.checking
	switch {
	case isBeingCompared && n.carried.state == asked:
		return out, Wait
	case isBeingCompared && n.carried.state == known && n.carried.columns != n.columnsHash:
		n.NoteNewBackend()
		c.sent(addedClose, op{})
		c.outOfDate()
		return appendClose(out, ""), Changed
	case n.here && !(n.checking && n.carried.state == lost):
		n.checking = false
		return out, Ready
	case !n.exists || !n.hasText:
		c.sent(addedClose, op{})
		return appendClose(out, ""), Unowned
	}
	n.here = true
	n.pending++
	n.batch = c.Conversation.BatchNumber()
	c.sent(addedParse, op{names: n, unnamed: true, carried: true})
	out = appendParse(out, "", n.text)
	// A client that has had no description relies on none, and plain DML without result columns cannot gain any.
	neverHasColumns := n.columnsHash == noColumns && n.facts.Has(sqltext.SingleDML)
	n.checking = n.described && !neverHasColumns && !n.facts.Has(sqltext.FetchOrExecute)
	if !n.checking {
		return out, Ready
	}
	n.carried = shape{}
	return wire.AppendFlush(c.describe(out, "", &n.carried)), Wait
}

// NoteUnnamedDescribe notes the client's Describe of the unnamed statement, which is sent unchanged. The answer matters because the client
// encodes and decodes values by it, even on the next server connection. The method notes nothing and returns false if the text is not kept,
// or if the client has already had a description.
func (n *Names) NoteUnnamedDescribe(c *Cache) bool {
	if !n.hasText || n.described {
		return false
	}
	c.sent(clientsDescribe, op{names: n, told: true, change: n.change})
	return true
}

// onUnnamedDescribed records an answer to the client's Describe of the unnamed statement.
func (n *Names) onUnnamedDescribed(typ byte, body []byte) {
	if typ == wire.MsgParameterDescription {
		n.setUnnamedParamTypes(body)
		return
	}
	n.described = true
	n.columnsHash = hashColumns(body)
}

// setUnnamedParamTypes gives the unnamed statement the types of a ParameterDescription, which lists them as a Parse does.
func (n *Names) setUnnamedParamTypes(types []byte) {
	n.text = append(n.text[:bytes.IndexByte(n.text, 0)+1], types...)
	n.updateUnnamedBudget()
}
