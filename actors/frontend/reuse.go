package frontend

import (
	"bytes"
	"encoding/binary"
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// With prepare_unnamed a request that is one unnamed SELECT outside a block may leave out its Parse. If the server then refuses the Bind, nothing
// has run and nothing is lost: the client hears nothing of it, and the request is sent again with a Parse
// (docs/decisions/0067-unnamed-statements-are-reused.md).

const parseComplete = "1\x00\x00\x00\x04"

// reuse is for the Parse of a harmless unnamed statement that p begins with, in front of rest. It reports whether it has noted the Parse, and
// put a name into the Bind behind it.
func (ed *edit) reuse(p, text, rest []byte) bool {
	b, o, w := ed.b, ed.own, ed.route.Catalog
	typ, bind, rest := wholeMessage(rest)
	if _, alone := executesPortal(rest); !alone || typ != wire.MsgBind || !bytes.HasPrefix(bind, []byte{0, 0}) ||
		ed.facts.Kind != sqltext.Select || b.Tracker.Status() != wire.TxIdle || o.Pins != 0 || o.changes != nil ||
		len(p) > ed.route.Failover.MaxBytes || // the journal must keep it
		w.Defining.Load() > 0 { // the Bind may wait for the migration's lock, and would keep the types of its parameters
		return false
	}
	at := prepared.Occasion{Now: ed.loop.Now(), DDLs: w.Outdatings() + w.Dropped.Load(), Limit: ed.sessions.statementLimit()}
	at.Settings[0], at.Settings[1] = o.pathAndRole(ed.deps.Names)
	at.Settings[2], _ = o.Settings.Value("client_min_messages") // a Parse that has a notice for the client is never left out
	c := &b.Statements
	c.Counts, c.Reading.Values = &ed.stats.Statements, ed.deps.Names.Reading(b)
	out, name, how := o.names.ReuseUnnamed(ed.sessions.scratch[:0], c, text, ed.facts, &at)
	if how == prepared.AsItIs {
		return false
	}
	out = binary.BigEndian.AppendUint32(append(out, wire.MsgBind), uint32(4+len(bind)+len(name)))
	ed.out = append(append(out, 0), name...)
	ed.drop(len(p) - len(rest) - len(bind) + 1)
	b.Reuse, ed.stalled = backend.Reuse{How: how}, how == prepared.Reused // a later request must not overtake the second attempt
	return true
}

// reused takes the first answers to such a request, and returns what the client gets for all of them so far. With nil they are dealt with.
func (f *Frontend) reused(p []byte, seen backend.Seen) []byte {
	b := f.backend
	r := &b.Reuse
	switch {
	case len(p) == 0:
		return nil
	case r.How == prepared.Parsing:
		if r.How = prepared.AsItIs; p[0] == wire.MsgNoticeResponse {
			prepared.Unreliable(&b.Statements)
		}
		return p
	case r.Held == nil && p[0] == wire.MsgBindComplete:
		return f.sessions.bound(r, p)
	}
	r.Held = append(r.Held, p...)
	held := r.Held
	e, bound := bindOutcome(held)
	switch {
	case bound:
		return f.sessions.bound(r, held)
	case e != nil && waitedFor(e):
		*r = backend.Reuse{}
		f.own.names.Queried() // the client's Parse would have waited, and failed
		return held
	case e == nil || seen.Ready == 0:
		return nil
	}
	prepared.Unreliable(&b.Statements)
	if *r = (backend.Reuse{}); b.Journal.Cancelled {
		f.own.names.Queried()
		return wire.AppendReadyForQuery(append(wire.AppendError(nil, pgerr.Canceled()), unasked(held)...), wire.TxIdle)
	}
	f.conn.Write(unasked(held))
	f.own.answered(b, seen)
	request, _ := b.Journal.Request()
	requested, began := f.requested, f.txBegan
	f.stalled, b.Undone, b.Detour.Sent = false, false, false
	if rest := f.relay(bytes.Clone(request)); len(rest) > 0 {
		f.conn.Stash(slices.Concat(rest, f.conn.Stashed()))
	}
	f.requested, f.txBegan = requested, began
	return nil
}

// bound returns the answers of a Bind that has succeeded, behind that to the Parse which was left out.
func (s *Sessions) bound(r *backend.Reuse, p []byte) []byte {
	*r = backend.Reuse{}
	s.answers = append(append(s.answers[:0], parseComplete...), p...)
	p = s.answers
	if cap(p) > maxAnswers {
		s.answers = nil
	}
	return p
}

// bindOutcome finds the answer to a Bind, which notices may precede.
func bindOutcome(answers []byte) (e *pgerr.Error, bound bool) {
	for m := range wire.Messages(answers) {
		switch m.Type {
		case wire.MsgErrorResponse:
			return wire.ParseError(m.Body), false
		case wire.MsgBindComplete:
			return nil, true
		}
	}
	return nil, false
}

// waitedFor reports whether an error ends a wait or the session. It says nothing against the statement, and another attempt would wait again.
func waitedFor(e *pgerr.Error) bool {
	return e.Severity != pgerr.SeverityError || e.Code == pgerr.QueryCanceled || e.Code == pgerr.LockNotAvailable
}
