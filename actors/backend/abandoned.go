package backend

import (
	"errors"
	"time"
)

// This file ends the request that a client has left running. It is the first step of a cleaning (clean.go).

const (
	// firstCancelRetry is how soon a statement that did not end is cancelled again; the wait doubles. The first cancel may come too
	// early: a server that has not begun with the statement ignores it.
	firstCancelRetry = 100 * time.Millisecond
	// poolPatience is how long a request that must not be cancelled keeps its place in the pool.
	poolPatience = time.Second
	// maxCheckPause bounds the growing pause between two checks of such a request.
	maxCheckPause = 30 * time.Second
)

var errMayCommit = errors.New("its commit may wait for a synchronous standby")

// HasUnansweredCommit reports whether the last holder has left a request behind that the server is working on, and that may commit.
func (b *Backend) HasUnansweredCommit() bool {
	return b.phase == left && b.holding.abandoned.MayCommit && b.conversation.Outstanding() > 0
}

// beginCancels sends the first cancel, or begins the check before it.
func (b *Backend) beginCancels() {
	if b.holding.awaitsSignal || b.holding.answer.isHeld { // As a rule all of a held answer has arrived, and is only unread.
		b.loop.SetTimer(&b.nextCancel, firstCancelRetry)
		return
	}
	if b.holding.abandoned.MayCommit && b.deps.Commits != nil {
		b.checkAbandoned(firstCancelRetry) // most requests end sooner than a check would
		return
	}
	b.cancelAbandoned()
}

// cancelDue cancels the request again, unless a cancel or a check is still under way.
func (b *Backend) cancelDue() {
	if !b.clean.cancels {
		b.finishOutsidePool()
		return
	}
	if b.clean.spared {
		b.leavePool()
	}
	switch {
	case b.leases.InFlight() > 0 || b.check != nil || b.holding.awaitsSignal:
		b.loop.SetTimer(&b.nextCancel, firstCancelRetry)
	case b.holding.abandoned.MayCommit:
		b.checkAbandoned(0)
	default:
		b.cancelAbandoned()
	}
}

// finishOutsidePool is for a request that commits in steps. No time limit applies, because nobody would hear that it was left half done.
func (b *Backend) finishOutsidePool() {
	b.leavePool()
	if !b.clean.outsidePool {
		b.loop.SetTimer(&b.nextCancel, poolPatience)
	}
}

// cancelsExpired reports whether the time for cancels is over. That time begins with the first call.
func (c *cleanup) cancelsExpired(now time.Time) bool {
	if c.deadline.IsZero() {
		c.deadline = now.Add(c.limit)
		c.wait = firstCancelRetry
	}
	return !now.Before(c.deadline)
}

// cancelAbandoned sends a cancel and plans the next one. After the limit it closes the connection with the last cancel, because
// closing our socket alone would not end the statement.
func (b *Backend) cancelAbandoned() {
	if b.clean.cancelsExpired(b.loop.Now()) {
		b.startCancel(canceller{isOurs: true})
		b.endUnclean(errNotAtRest)
		return
	}
	b.loop.SetTimer(&b.nextCancel, b.clean.wait)
	b.clean.wait *= 2
	b.startCancel(canceller{isOurs: true})
}

// hurry carries out a Hurry.
func (b *Backend) hurry() {
	if b.drainsRequest() {
		b.clean.cancels = true
		b.clean.hurried = true
		if b.clean.spared {
			b.dropCheck() // It may wait for a login for long.
		}
		b.loop.SetTimer(&b.nextCancel, firstCancelRetry)
	}
}

// drainsRequest reports whether a cleaning waits for a request of the last holder.
func (b *Backend) drainsRequest() bool {
	return b.phase == cleaning && b.clean.step == draining && b.conversation.Outstanding() > 0
}

func (b *Backend) checkAbandoned(after time.Duration) {
	holding := b.holdings
	b.checkBeforeCancel(b.holding.abandoned.Access, after, func(verdict cancelVerdict) {
		if b.holdings == holding && b.drainsRequest() {
			b.abandonedChecked(verdict)
		}
	})
}

func (b *Backend) abandonedChecked(verdict cancelVerdict) {
	switch {
	case verdict.stale && b.clean.cancelsExpired(b.loop.Now()):
		// The statements of this pipeline end sooner than a check, so none is ever cancelled. The server's next answer meets a closed socket.
		b.endUnclean(errNotAtRest)
	case verdict.stale:
		b.loop.SetTimer(&b.nextCancel, firstCancelRetry)
	case verdict.allowed:
		b.cancelAbandoned()
	case b.clean.hurried:
		b.endUnclean(errMayCommit)
	default:
		b.spare()
	}
}

// spare lets the request run on. It is checked again later, since synchronous_standby_names may be cleared, a check that found no
// room on the server may find some, and query_timeout applies as if the client had stayed.
func (b *Backend) spare() {
	c := &b.clean
	c.spared = true
	c.deadline = time.Time{}
	c.wait = min(max(2*c.wait, poolPatience), maxCheckPause)
	wait := c.wait
	if untilLimit := b.holding.abandoned.Deadline.Sub(b.loop.Now()); untilLimit > 0 {
		wait = min(wait, untilLimit)
	}
	b.loop.SetTimer(&b.nextCancel, wait)
}

// pastTimeLimit reports whether the request that a client has left behind exceeds query_timeout after some more time.
func (b *Backend) pastTimeLimit(after time.Duration) bool {
	return !b.holding.abandoned.Deadline.IsZero() && !b.loop.Now().Add(after).Before(b.holding.abandoned.Deadline)
}

// leavePool gives the connection's place in the pool to other clients, because nobody knows how long the request will take. The
// connection stays open until then, so that PAUSE and SWITCHOVER can wait for the request.
func (b *Backend) leavePool() {
	if b.clean.outsidePool || b.Queued() > 0 { // the lane decides what becomes of bytes that the server does not have yet
		return
	}
	b.clean.outsidePool = true
	b.clean.discard = true
	line := b.deps.Log.Info().Uint64("backend", b.id).Str("host", b.target.Host).Uint32("server_pid", b.login.PID)
	if b.clean.spared {
		line.Msg("request runs on outside the pool: its client has left, and a cancel could expose a commit that no standby has")
	} else {
		line.Msg("request runs on outside the pool: its client has left, and a cancel could leave it half done")
	}
	b.send(&LeftPool{Backend: b})
}
