package frontend

import (
	"bytes"
	"fmt"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// relay forwards what the client sends to its backend, noting each message. An incomplete header at the end is not
// forwarded but returned, for the caller to hold: what is behind it may be something no server must get.
func (f *Frontend) relay(p []byte) (tail []byte) {
	b := f.backend
	inBlock := b.Tracker.Status() != wire.TxIdle
	if b.Tracker.AtRest() && f.scanner.AtBoundary() {
		b.Journal.Begin(&f.route.Failover, inBlock, f.own.changes != nil)
	}
	if !b.Tracker.Running() && f.failover == nil { // a replay has the time of its first attempt
		f.requested, b.Flushed = f.now(), false
		if b.Tracker.Idle() {
			f.txBegan = f.requested
		}
	}
	if !inBlock {
		f.unanswered = mayCommit
	}
	rest := p
	if !inBlock {
		rest = notePlain(f, p)
	}
	var m wire.Fragment
	var ed edit
	for len(rest) > 0 {
		hasText := rest[0] == wire.MsgQuery || rest[0] == wire.MsgParse
		if (hasText || f.route.MaxPacket > 0) && f.scanner.AtBoundary() {
			if e := f.route.forbids(rest); e != nil {
				b.Journal.Sent(p[:len(p)-len(rest)])
				f.forward(ed.rest(p[:len(p)-len(rest)]))
				f.fail(e)
				return nil
			}
		}
		if f.own.home != none && (hasText || f.own.way != nil) && f.scanner.AtBoundary() {
			turned := ed.homeward(f, rest, p[:len(p)-len(rest)])
			if ed.wait {
				p, tail = p[:len(p)-len(rest)], rest
				break
			}
			if turned != nil {
				b.Journal.Sent(p[:len(p)-len(rest)])
				f.forward(ed.rest(p[:len(p)-len(rest)]))
				return f.relay(turned)
			}
		}
		if f.mode != Session && lookedAt(rest[0]) && f.scanner.AtBoundary() {
			before := p[:len(p)-len(rest)]
			if e := ed.statement(f, rest, before); e != nil {
				b.Journal.Sent(before)
				f.forward(ed.rest(before))
				f.fail(e)
				return nil
			}
			if ed.wait {
				p, tail = before, rest
				break
			}
		}
		n, err := f.scanner.Scan(rest, &m)
		if err == nil && m.First {
			err = f.sent(&m, ed.take())
			if inBlock {
				f.unanswered = f.unanswered.with(&m)
			}
		}
		if err != nil || m.Type == wire.MsgTerminate {
			// What came before is on record as sent. Terminate is the client's goodbye to us, not to the server.
			b.Journal.Sent(p[:len(p)-len(rest)])
			f.forward(ed.rest(p[:len(p)-len(rest)]))
			f.scanner.Reset()
			if err != nil {
				f.fail(pgerr.As(err))
			} else {
				f.terminate()
			}
			return nil
		}
		if m.Type == 0 {
			f.scanner.Reset()
			p, tail = p[:len(p)-len(rest)], rest
			break
		}
		rest = rest[n:]
	}
	b.Journal.Sent(p)
	f.forward(ed.rest(p))
	f.sessions.keepScratch(ed.out)
	// A late CopyData may have been all that kept the transaction from being over.
	if b.Tracker.Outstanding() == 0 && f.phase != replaying {
		f.done()
	}
	return tail
}

// sent notes a message about to be forwarded, in the tracker unless statement has noted it there; an error if no client may
// send it.
func (f *Frontend) sent(m *wire.Fragment, noted bool) error {
	if f.listening != nil {
		f.listening.sent(m)
	}
	switch m.Type {
	case wire.MsgQuery:
		if f.mode != Session && !noted && !f.backend.Tracker.Skipping() {
			noteQuery(f, whatRuns(m))
		}
	case wire.MsgFunctionCall:
		if f.mode != Session {
			runs(f, whatRuns(m))
		}
	case wire.MsgSync, wire.MsgCopyData: // the usual ones, of any length as far as PostgreSQL takes it
	case wire.MsgTerminate:
		return nil
	case wire.MsgParse:
		f.stats.Parses++
	case wire.MsgBind:
		f.stats.Binds++
	}
	if err := allowed(m); err != nil {
		return err
	}
	if !noted && !f.backend.Tracker.Sent(m.Type) {
		return pgerr.ProtocolViolation("unexpected message type " + printable(m.Type))
	}
	return nil
}

// forbids returns the error for the message that p begins with, if no server may get it.
func (r *Route) forbids(p []byte) *pgerr.Error {
	if len(p) < wire.HeaderSize {
		return nil // relay keeps it back
	}
	text := p[wire.HeaderSize:]
	switch {
	case r.MaxPacket > 0 && wire.HeaderSize+messageSize(p) > r.MaxPacket:
		return pgerr.PacketTooLarge()
	case p[0] == wire.MsgParse:
		text = text[bytes.IndexByte(text, 0)+1:]
	case p[0] != wire.MsgQuery:
		return nil
	case r.NoSimple:
		return pgerr.SimpleQueryDisabled()
	}
	if setsTarget(text) {
		return pgerr.FeatureNotSupported("the target of a session cannot be changed").WithHint("Connect with options='-c " + targetOption + "=standby'.")
	}
	return nil
}

// allowed holds a message against PostgreSQL's limits for its type.
func allowed(m *wire.Fragment) error {
	limit := wire.ClientMessageLimit(m.Type)
	switch {
	case limit == 0:
		return pgerr.ProtocolViolation("unexpected message type " + printable(m.Type))
	case m.Len > limit:
		return pgerr.ProtocolViolation(fmt.Sprintf("invalid message length %d for message type %s", m.Len, printable(m.Type)))
	}
	return nil
}

func (f *Frontend) forward(p []byte) {
	if len(p) == 0 {
		return
	}
	f.stats.Received += uint64(len(p))
	if !f.backend.Write(p) {
		f.conn.Pause()
	}
}

func printable(typ byte) string {
	if typ > ' ' && typ < 0x7f {
		return fmt.Sprintf("%q", typ)
	}
	return fmt.Sprintf("0x%02x", typ)
}
