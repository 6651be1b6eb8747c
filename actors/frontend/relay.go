package frontend

import (
	"fmt"

	"fencepost/actors/frontend/phase"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// relay forwards what the client sends to its backend, noting each message. What must wait is returned, for the caller to hold. So is
// an incomplete header: what is behind it may be something no server must get.
func (f *Frontend) relay(p []byte) (rest []byte) {
	b := f.backend
	inBlock := b.Tracker.Status() != wire.TxIdle
	if b.Tracker.AtRest() && f.scanner.AtBoundary() {
		if b.Diverted && inBlock {
			if why := f.own.leavesStandby(&f.client, b, p); why != 0 {
				f.fallBack(why, f.own.leave(b, f.mode))
				return p
			}
		}
		b.Journal.Begin(&f.route.Failover, inBlock, f.own.changes != nil)
		f.sessions.usage.request(&f.client, &f.own, b)
	}
	if !b.Tracker.Running() && f.failover == nil { // a replay has the time of its first attempt
		f.requested, b.Flushed = f.now(), false
		if b.Tracker.Idle() {
			f.txBegan = f.requested
		}
	}
	ed := edit{client: &f.client, own: &f.own, b: b}
	if co := f.checkout; co != nil && co.read {
		ed.said, ed.read, co.read = co.said, true, false
	}
	if rest = p; !inBlock {
		f.unanswered = mayCommit
	}
	if f.scanner.AtBoundary() && f.listening == nil {
		rest = ed.plain(p, &f.unanswered, f.phase == phase.Active)
	}
	var m wire.Fragment
	var turned []byte
	var e *pgerr.Error
	for len(rest) > 0 {
		if f.scanner.AtBoundary() {
			if turned, e = ed.look(rest, p[:len(p)-len(rest)]); turned != nil || e != nil || ed.wait {
				break
			}
		}
		n, err := f.scanner.Scan(rest, &m)
		if err == nil && m.First {
			f.listening.sent(&m, ed.facts, f.own.names, b)
			ed.noteWrite(&m)
			if err = ed.sent(&m); inBlock {
				f.unanswered = f.unanswered.with(&m, ed.facts.Block)
			}
		}
		// Terminate is the client's goodbye to us, not to the server.
		if e = pgerr.As(err); e != nil || m.Type == wire.MsgTerminate || m.Type == 0 {
			f.scanner.Reset()
			break
		}
		if rest = rest[n:]; f.phase == phase.Active { // else it repeats what the client has the answers to
			f.sessions.usage.sent(&f.client, &f.own, b, &m)
		}
	}
	p = p[:len(p)-len(rest)]
	b.Journal.Sent(p)
	b.Detour.Sent = b.Detour.Sent || len(p) > 0
	if out := ed.rest(p); len(out) > 0 {
		f.stats.Received += uint64(len(out))
		b.Write(out)
	}
	f.sessions.keepScratch(ed.out)
	switch f.stalled = f.stalled || ed.stalled; {
	case e != nil:
		f.fail(e)
		return nil
	case turned != nil:
		return f.relay(turned)
	case m.Type == wire.MsgTerminate:
		f.terminate()
		return nil
	case b.Tracker.Outstanding() == 0 && f.phase == phase.Active: // a late CopyData may have been all that kept the transaction open
		f.proceed()
	}
	return rest
}

// look is for the message that p begins with, behind before. That may have to wait (ed.wait), or turned takes the place of p, or an error
// ends the session.
func (ed *edit) look(p, before []byte) (turned []byte, e *pgerr.Error) {
	hasText := p[0] == wire.MsgQuery || p[0] == wire.MsgParse
	if hasText && !ed.read {
		ed.said = ed.sessions.readings.read(p)
	}
	if ed.read = false; hasText || ed.route.MaxPacket > 0 {
		if e := ed.route.forbids(p, ed.facts); e != nil {
			return nil, e
		}
	}
	if ed.b.Diverted {
		if done, e := ed.gate(p, before); done {
			return nil, e
		}
	}
	if ed.own.home != none && (hasText || ed.own.way != nil) {
		if turned := ed.homeward(p, before); turned != nil || ed.wait {
			return turned, nil
		}
	}
	if ed.mode == Session && hasText {
		ed.announce(ed.b, ed.facts)
	}
	if ed.mode != Session && lookedAt(p[0]) {
		return nil, ed.statement(p, before)
	}
	return nil, nil
}

// sent notes a message about to be forwarded, in the tracker unless statement has noted it there; an error if no client may
// send it.
func (ed *edit) sent(m *wire.Fragment) error {
	noted := ed.noted
	switch ed.noted = false; m.Type {
	case wire.MsgQuery:
		if ed.mode != Session && !noted && !ed.b.Tracker.Skipping() {
			ed.query()
		}
	case wire.MsgFunctionCall:
		if ed.mode != Session {
			k := ed.knowledge(ed.b)
			if ed.reach = k.widen(calledReach(k, m.Body), sqltext.Facts{}); ed.readsForeign() {
				return pgerr.NumbersNotKept()
			}
			ed.runs(called(m.Body))
		}
	case wire.MsgTerminate:
		return nil
	case wire.MsgParse:
		ed.stats.Parses++
	case wire.MsgBind:
		ed.stats.Binds++
	}
	if err := allowed(m); err != nil {
		return err
	}
	if !noted && !ed.b.Tracker.Sent(m.Type) {
		return unexpected(m.Type)
	}
	return nil
}

// forbids returns the error for the message that p begins with, if no server may get it.
func (r *Route) forbids(p []byte, facts sqltext.Facts) *pgerr.Error {
	switch {
	case len(p) < wire.HeaderSize: // relay keeps it back
	case r.MaxPacket > 0 && wire.HeaderSize+messageSize(p) > r.MaxPacket:
		return pgerr.PacketTooLarge()
	case p[0] == wire.MsgQuery && r.NoSimple:
		return pgerr.SimpleQueryDisabled()
	case (p[0] == wire.MsgQuery || p[0] == wire.MsgParse) && facts.Is(sqltext.SetsTarget):
		return pgerr.FeatureNotSupported("the reads and the target of a session cannot be changed").
			WithHint("Connect with options='-c " + sqltext.TargetOption + "=standby' or options='-c " + sqltext.ReadsOption + "=fresh'.")
	}
	return nil
}

// allowed holds a message against PostgreSQL's limits for its type.
func allowed(m *wire.Fragment) error {
	limit := wire.ClientMessageLimit(m.Type)
	switch {
	case limit == 0:
		return unexpected(m.Type)
	case m.Len > limit:
		return pgerr.ProtocolViolation(fmt.Sprintf("invalid message length %d for message type %s", m.Len, printable(m.Type)))
	}
	return nil
}

func unexpected(typ byte) *pgerr.Error {
	return pgerr.ProtocolViolation("unexpected message type " + printable(typ))
}

func printable(typ byte) string {
	if typ > ' ' && typ < 0x7f {
		return fmt.Sprintf("%q", typ)
	}
	return fmt.Sprintf("0x%02x", typ)
}
