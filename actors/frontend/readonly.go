package frontend

import (
	"fencepost/actors/backend"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A READ ONLY block has passed the barrier once, for itself. So on its standby nothing may run behind its end, and nothing may tie the client to
// that connection. A request that would moves the block to the primary where nobody can tell, and is refused otherwise.

// leavesStandby says why the primary is to serve the request that p begins with, for which a diverted block's server is at rest; 0 if it is not.
func (o *own) leavesStandby(c *client, b *backend.Backend, p []byte) reads.Reason {
	var block leaving
	var first sqltext.Facts
	runs := 0
	o.statementsIn(p, nil, func(s statement) bool {
		if runs++; runs == 1 {
			first = s.facts
		}
		block.add(o.course(s, &c.diverting.text), s.facts)
		return block.why == 0
	})
	open := b.Tracker.Status() == wire.TxOpen
	sessionChanged := b.Journal.Changed || b.Journal.Reported
	switch {
	case block.why == 0, o.changes != nil:
	case b.Detour.Wary && open:
		return block.why
	case block.why == reads.Pipeline && first.Is(sqltext.EndsFirst) && (open || first.Kind == sqltext.Rollback) && !sessionChanged:
		return block.why
	}
	return 0
}

// gate is look for a diverted backend. It reports whether it has dealt with the message that p begins with.
func (ed *edit) gate(p, before []byte) (done bool, e *pgerr.Error) {
	b, d := ed.b, &ed.b.Detour
	if backend.Awaits(b) {
		ed.wait = true
		return true, nil
	}
	if !d.Block || b.Tracker.Skipping() {
		return false, nil
	}
	if b.Tracker.AtRest() && !d.Dangling {
		d.Over = false // it was skipped
	}
	var s statement
	switch p[0] {
	case wire.MsgExecute:
		d.Dangling = false
		return false, nil
	case wire.MsgQuery, wire.MsgBind, wire.MsgFunctionCall:
		if more, e := incomplete(p); len(p) < wire.HeaderSize || p[0] != wire.MsgFunctionCall && (more || e != nil) {
			return false, nil //nolint:nilerr // it waits, or the relay refuses it
		}
	default:
		return false, nil
	}
	size := messageSize(p)
	body := messageBody(p, size)
	switch {
	case p[0] == wire.MsgQuery:
		s = statement{text: body, facts: ed.facts}
	case p[0] == wire.MsgBind && ed.own.names != nil:
		_, rest := firstName(body)
		s.name, _ = firstName(rest)
		s.facts = ed.own.names.Facts(s.name)
	}
	c := ed.own.course(s, &ed.diverting.text)
	d.Ran, d.Sets = d.Ran || d.Sent, d.Sets || s.facts.May(sqltext.Sets|sqltext.Resets|sqltext.ResetsAll)
	switch {
	case c.Outlives || d.Over && !c.Ends:
		e = pgerr.BehindReadOnlyBlock()
	case c.Locks || c.Shares || s.facts.May(pinning):
		e = pgerr.NotOnStandby()
	default:
		if c.Ends && p[0] == wire.MsgBind {
			d.Over, d.Dangling = true, true
		}
		return false, nil
	}
	switch {
	case p[0] == wire.MsgQuery && ed.refuseQuery(e, p, before):
	case p[0] == wire.MsgBind && len(body) == size && !b.Tracker.Pinned():
		ed.refuse(e, size, before)
	default:
		return true, e
	}
	return true, nil
}
