package prepared

import (
	"bytes"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// unnamed is an unnamed statement: there, if exists, and text is it, if kept.
type unnamed struct {
	text         []byte
	exists, kept bool
	described    bool // to the client: text has the resolved parameter types, and columns is the hash of the columns
	loose        bool // in an op: nobody else has the memory of text
	columns      uint64
	facts        sqltext.Facts
	// reach is set for a long text that was analysed when it arrived.
	reach *foundReach
}

// Granted notes that another server connection is held: its unnamed statement is another client's. n may be nil.
func (n *Names) Granted() {
	if n != nil {
		n.here, n.checking = false, false
	}
}

// Queried notes a Query, which drops the unnamed statement.
func (n *Names) Queried() {
	n.dropLongText()
	n.exists, n.kept, n.here = false, false, false
	if n.pending == 0 && cap(n.text)+cap(n.before) > maxSpareText {
		n.text, n.before = nil, nil
	}
	n.change++
	n.charge()
}

// charge lets go of a long unnamed text that was replaced, and counts the present one.
func (n *Names) charge() {
	if cap(n.before) > maxShortText {
		n.before = nil
	}
	long := 0
	switch {
	case cap(n.text) <= maxShortText:
	case n.kept && !n.gone:
		long = cap(n.text)
	default:
		n.text = nil
	}
	if long != n.charged {
		n.store.Budget.Add(long - n.charged)
		n.charged = long
	}
}

// ParseUnnamed notes that a Parse of the unnamed statement is sent to c as it is. text nil: it is too long to be kept.
func (n *Names) ParseUnnamed(c *Cache, text []byte, facts sqltext.Facts) {
	o := c.beginOp(clientsParse)
	n.replace(&o.prior, text, facts, true)
	n.aboutUnnamed(c, o)
}

// replace gives the client another unnamed statement. The old one goes to prior. here: the server connection gets it, too.
func (n *Names) replace(prior *unnamed, text []byte, facts sqltext.Facts, here bool) {
	n.saveUnnamed(prior)
	n.facts = facts
	n.reach = nil
	if len(text) > maxShortText && !n.store.Budget.Spares(len(text)-n.charged) {
		text = nil
	}
	n.text = append(n.text[:0], text...)
	n.exists, n.kept, n.here, n.described, n.checking = true, text != nil, here, false, false
}

// DefineUnnamed is ParseUnnamed without a server. No op may be open.
func (n *Names) DefineUnnamed(text []byte) { n.define(text, sqltext.Read(text, nil)) }

func (n *Names) define(text []byte, facts sqltext.Facts) {
	n.replace(new(unnamed), text, facts, false)
	n.change++
	n.charge()
}

// saveUnnamed copies the unnamed statement, to go back to. Its memory is the op's until that is answered.
func (n *Names) saveUnnamed(prior *unnamed) {
	*prior = n.unnamed
	prior.loose = n.pending > 0
	if prior.loose {
		n.text = n.store.spareText()
	} else {
		n.text, n.before = n.before, n.text
	}
}

// maxSpareTexts bounds what a Store keeps of them, each up to maxSpareText.
const maxSpareTexts = 1024

func (s *Store) spareText() (text []byte) {
	if n := len(s.spare); n > 0 {
		text, s.spare[n-1], s.spare = s.spare[n-1], nil, s.spare[:n-1]
	}
	return text
}

// recycle takes the memory of a statement that was replaced for good.
func (s *Store) recycle(u *unnamed) {
	if len(u.text) > sqltext.MaxRead { // Names.before never keeps such a text.
		s.Budget.Recycle(u.text)
		return
	}
	hasUsefulSize := cap(u.text) > 0 && cap(u.text) <= maxSpareText
	if u.loose && hasUsefulSize && len(s.spare) < maxSpareTexts {
		s.spare = append(s.spare, u.text[:0])
	}
}

// aboutUnnamed makes o the change of the unnamed statement.
func (n *Names) aboutUnnamed(c *Cache, o *op) {
	n.pending++
	o.follows = n.change
	n.change++
	n.batch = c.Conversation.Batch()
	o.names, o.unnamed, o.change = n, true, n.change
	n.charge()
	if cap(o.prior.text) > maxSpareText {
		n.chargePrior(o)
	}
}

// chargePrior counts the text that o has replaced, or lets go of it if there is no room. A batch can have any number of such texts, and
// each is needed only if the server skips o and the client then binds the older statement without parsing it again.
func (n *Names) chargePrior(o *op) {
	size, budget := cap(o.prior.text), n.store.Budget
	isShort := size <= maxShortText
	var hasRoom bool
	switch {
	case !o.prior.loose && isShort: // A client has only one such text, in Names.before.
		return
	case !o.prior.loose: // Its room is already reserved, because it was the client's present text.
		hasRoom = true
	case isShort:
		hasRoom = budget.Spares(size)
	default:
		hasRoom = budget.SparesLong(size)
	}
	if !hasRoom {
		n.store.recycle(&o.prior)
		o.prior.text = nil
		o.prior.kept = false
		return
	}
	o.priorBytes = int32(size)
	budget.Add(size)
}

// unnamedUndone notes that an op about the unnamed statement has not happened: the previous statement is back, if
// nothing later has changed it, or is what the next op has replaced. A Parse that failed has dropped what was there before,
// one that was skipped has not. later are the ops that stay open.
func (n *Names) unnamedUndone(o *op, failed bool, later []op) {
	n.pending--
	if failed {
		o.prior = unnamed{}
	}
	if o.change == n.change {
		n.unnamed, n.here, n.before = o.prior, false, nil // o.prior's text may be what before was
		n.change = o.follows
		n.charge()
		return
	}
	for i := range later {
		if l := &later[i]; l.names == n && l.follows == o.change {
			l.prior, l.follows = o.prior, o.follows
			l.priorBytes, o.priorBytes = o.priorBytes, l.priorBytes
			return
		}
	}
}

// UnnamedHere reports whether the server connection has the client's unnamed statement.
func (n *Names) UnnamedHere() bool { return n.here && !n.checking }

// UnnamedUnsure reports whether it is not known if the unnamed statement is the one that was sent.
func (n *Names) UnnamedUnsure(c *Cache) bool {
	return n.pending > 0 && n.batch != c.Conversation.Batch()
}

// MayHoldUnnamed reports whether a server connection of which nothing is certain but that it was not given away has the
// client's own unnamed statement, or none.
func (n *Names) MayHoldUnnamed() bool { return n.here && n.pending == 0 }

// CloseUnnamed notes that a Close of the unnamed statement is sent as it is.
func (n *Names) CloseUnnamed(c *Cache) {
	o := c.beginOp(clientsClose)
	n.saveUnnamed(&o.prior)
	n.exists, n.kept, n.here = false, false, false
	n.aboutUnnamed(c, o)
}

// NeedUnnamed appends what must be sent to c before a Bind or Describe of the unnamed statement. Unowned: the client has none that
// could be given to this server connection.
func (n *Names) NeedUnnamed(out []byte, c *Cache) ([]byte, Verdict) {
	isBeingCompared := n.here && n.checking
	switch {
	case isBeingCompared && n.carried.state == asked:
		return out, Wait
	case isBeingCompared && n.carried.state == known && n.carried.columns != n.columns:
		n.Granted()
		c.sent(addedClose, op{})
		c.outOfDate()
		return appendClose(out, ""), Changed
	case n.here && !(n.checking && n.carried.state == lost):
		n.checking = false
		return out, Ready
	case !n.exists || !n.kept:
		c.sent(addedClose, op{})
		return appendClose(out, ""), Unowned
	}
	n.here = true
	n.pending++
	n.batch = c.Conversation.Batch()
	c.sent(addedParse, op{names: n, unnamed: true, carried: true})
	out = appendParse(out, "", n.text)
	// A client that was told nothing relies on nothing, and plain DML without columns cannot get any.
	neverHasColumns := n.columns == noColumns && n.facts.Is(sqltext.Plain)
	n.checking = n.described && !neverHasColumns && !n.facts.Is(sqltext.Borrows)
	if !n.checking {
		return out, Ready
	}
	n.carried = shape{}
	return wire.AppendFlush(c.describe(out, "", &n.carried)), Wait
}

// DescribeUnnamed reports whether it has noted the client's Describe of the unnamed statement, which is sent as it is. The client
// writes and reads values as the answer says, also on the next server connection.
func (n *Names) DescribeUnnamed(c *Cache) bool {
	if !n.kept || n.described {
		return false
	}
	c.sent(clientsDescribe, op{names: n, told: true, change: n.change})
	return true
}

// told notes an answer to that Describe.
func (n *Names) told(typ byte, body []byte) {
	if typ == wire.MsgParameterDescription {
		n.resolveTypes(body)
		return
	}
	n.described, n.columns = true, hashColumns(body)
}

// resolveTypes gives the unnamed statement the types of a ParameterDescription, which lists them as a Parse does.
func (n *Names) resolveTypes(types []byte) {
	n.text = append(n.text[:bytes.IndexByte(n.text, 0)+1], types...)
	n.charge()
}
