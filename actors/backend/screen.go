package backend

import (
	"bytes"
	"slices"

	"fencepost/internal/wire"
)

// screen keeps the news of a commit from a holder after a cancel of Fencepost's own. Such a cancel may have ended the commit's wait
// for a synchronous standby, and the server then reports a success that a failover could take back.
//
// The screen is there from the cancel until the server has answered all that it was sent. Each CommandComplete waits for the message
// after it, which shows whether it has ended a transaction.
type screen struct {
	scanner wire.Scanner
	// held has a CommandComplete, and the notices and reports that have come since. isHolding is set while it takes more.
	held      []byte
	isHolding bool
	// requestFailed is set once the present request has had an error.
	requestFailed bool
	// isClosed is set once a commit may have succeeded. Nothing passes after that.
	isClosed bool
	// PostgreSQL signals the process and then its group, so a cancel may hit the next request too. Without a synchronous standby that
	// endangers no commit, and liftsAtError is set. After the first error the screen isLifted, and everything passes.
	liftsAtError, isLifted bool
}

// harmlessTags begin the command tags of statements that do not commit by themselves.
var harmlessTags = []string{"SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "COPY", "FETCH", "MOVE", "DECLARE", "CLOSE", "LOCK", "SET", "RESET", "SHOW",
	"BEGIN", "START", "SAVEPOINT", "RELEASE", "ROLLBACK\x00", "DEALLOCATE"}

// raiseScreen is called just before a cancel. replicated says that the server has synchronous standbys.
func (b *Backend) raiseScreen(replicated bool) {
	if b.holding.screen == nil || b.holding.screen.isLifted {
		b.holding.screen = &screen{scanner: b.scanner}
	}
	b.holding.screen.liftsAtError = !replicated
}

// MayKeepAnswersBack reports whether an answer that the tracker has noted may not have reached the holder, because Fencepost has
// cancelled its request. The tracker then does not show that a statement has run. It can still be asked in Holder.ServerLost.
func (b *Backend) MayKeepAnswersBack() bool { return b.holding.screen != nil }

// screened returns what the holder gets of a chunk while there is a screen.
func (b *Backend) screened(p []byte, seen *Seen) []byte {
	s := b.holding.screen
	allAnswered := b.tracker.Answered()
	p = s.pass(p, allAnswered)
	seen.SuccessWithheld = s.isClosed
	seen.Boundary = seen.Boundary || s.isClosed || s.isHolding
	if allAnswered && b.scanner.AtBoundary() {
		b.holding.screen = nil
	}
	return p
}

// pass returns what the holder gets of p. allAnswered says that the server owes nothing after p.
func (s *screen) pass(p []byte, allAnswered bool) (out []byte) {
	for len(p) > 0 && !s.isClosed {
		if s.scanner.AtBoundary() && !s.isLifted {
			out = s.beginMessage(p, out)
		}
		_, n, err := s.scanner.Next(p)
		switch {
		case err != nil || s.isClosed || len(s.held) > maxReadBody:
			s.isClosed = true
		case s.isHolding:
			s.held = append(s.held, p[:n]...)
		default:
			out = append(out, p[:n]...)
		}
		p = p[n:]
	}
	if allAnswered && s.scanner.AtBoundary() {
		out = s.release(out)
	}
	return out
}

// beginMessage looks at the message that p begins with, and appends to out what has waited for it.
func (s *screen) beginMessage(p, out []byte) []byte {
	switch p[0] {
	case wire.MsgNoticeResponse, wire.MsgParameterStatus, wire.MsgNotificationResponse:
		return out
	case wire.MsgReadyForQuery:
		mayEndTransaction := len(p) <= wire.HeaderSize || p[wire.HeaderSize] == wire.TxIdle
		s.isClosed = mayEndTransaction && !s.requestFailed
		s.requestFailed = false
	case wire.MsgErrorResponse:
		s.requestFailed = true
		s.isLifted = s.liftsAtError
	}
	out = s.release(out)
	s.isHolding = p[0] == wire.MsgCommandComplete
	return out
}

// release appends what is held to out, unless it may tell of a commit.
func (s *screen) release(out []byte) []byte {
	held := s.held
	s.held = s.held[:0]
	if len(held) == 0 || s.isClosed {
		return out
	}
	beginsTag := func(prefix string) bool { return bytes.HasPrefix(held[wire.HeaderSize:], []byte(prefix)) }
	if !slices.ContainsFunc(harmlessTags, beginsTag) {
		s.isClosed = true
		return out
	}
	return append(out, held...)
}
