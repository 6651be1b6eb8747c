package backend

import (
	"bytes"

	"fencepost/internal/wire"
)

// screen keeps the successes from a holder that follow a cancel of our own, for requests that may commit. It is there from the cancel
// until the server has answered all that it was sent. A CommandComplete waits for the message behind it, which shows whether it ended a
// transaction.
type screen struct {
	scanner wire.Scanner
	held    []byte // a CommandComplete, and what the server has said unasked since
	holding bool
	failed  bool // the present request has an error
	doubted bool // nothing more passes
	// PostgreSQL signals the process and then its group, so a cancel may hit the next request, too. Without a synchronous standby that
	// costs no commit, and the screen is lifted at the first error.
	untilError, lifted bool
}

// staysOpen are the command tags of statements that do not commit by themselves.
var staysOpen = [...]string{"SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "COPY", "FETCH", "MOVE", "DECLARE", "CLOSE", "LOCK", "SET", "RESET", "SHOW",
	"BEGIN", "START", "SAVEPOINT", "RELEASE", "ROLLBACK\x00", "DEALLOCATE"}

// pass returns what the holder gets of p. answered: the server owes nothing behind p.
func (s *screen) pass(p []byte, answered bool) (out []byte) {
	for len(p) > 0 && !s.doubted {
		if s.scanner.AtBoundary() {
			out = s.begin(p, out)
		}
		_, n, err := s.scanner.Next(p)
		switch {
		case err != nil || s.doubted || len(s.held) > maxCarry:
			s.doubted = true
		case s.holding:
			s.held = append(s.held, p[:n]...)
		default:
			out = append(out, p[:n]...)
		}
		p = p[n:]
	}
	if answered && s.scanner.AtBoundary() {
		out = s.release(out)
	}
	return out
}

// begin looks at the message that p begins with.
func (s *screen) begin(p, out []byte) []byte {
	if s.lifted {
		return out
	}
	switch p[0] {
	case wire.MsgNoticeResponse, wire.MsgParameterStatus, wire.MsgNotificationResponse:
		return out
	case wire.MsgReadyForQuery:
		s.doubted = !s.failed && (len(p) <= wire.HeaderSize || p[wire.HeaderSize] == wire.TxIdle)
		s.failed = false
	case wire.MsgErrorResponse:
		s.failed, s.lifted = true, s.untilError
	}
	out = s.release(out)
	s.holding = p[0] == wire.MsgCommandComplete
	return out
}

// release passes what is held, unless it may tell of a commit.
func (s *screen) release(out []byte) []byte {
	if len(s.held) > 0 && !s.doubted {
		s.doubted = true
		for _, tag := range staysOpen {
			s.doubted = s.doubted && !bytes.HasPrefix(s.held[wire.HeaderSize:], []byte(tag))
		}
		if !s.doubted {
			out = append(out, s.held...)
		}
	}
	s.held = s.held[:0]
	return out
}

// screened is what the holder gets of a chunk while there is a screen.
func screened(b *Backend, p []byte, seen *Seen) []byte {
	s, answered := b.screen, b.Tracker.Answered()
	p = s.pass(p, answered)
	seen.Doubted, seen.Boundary = s.doubted, seen.Boundary || s.doubted || s.holding
	if answered && b.scanner.AtBoundary() {
		b.screen = nil
	}
	return p
}

// interrupt carries out a Cancel.
func interrupt(b *Backend, m *Cancel) {
	if !m.MayCommit {
		b.startCancel(m.Holder, m.Done)
		return
	}
	if b.holder != m.Holder || b.Tracker.Answered() {
		m.Done()
		return
	}
	b.checkBeforeCancel(m.Access, 0, func(verdict cancelVerdict) {
		switch {
		case verdict.stale || b.holder != m.Holder || b.Tracker.Answered():
		case !verdict.allowed:
			m.Spared()
		default:
			if b.screen == nil || b.screen.lifted {
				b.screen = &screen{scanner: b.scanner}
			}
			b.screen.untilError = !verdict.replicated
			b.startCancel(m.Holder, m.Done)
			return
		}
		m.Done()
	})
}
