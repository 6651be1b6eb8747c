package backend

import (
	"time"

	"fencepost/actors/backend/cleanup"
	"fencepost/internal/eventloop"
)

// This file connects the cleanup.Cleaner to the socket, the event loop and the lane.

func (b *Backend) startCleanup(order cleanup.Options) {
	if b.phase != idle && b.phase != left {
		return // The connection was lost meanwhile, and the Lost message is the reply to Clean.
	}
	b.phase = cleaning
	order.CloseAfterDrain = order.CloseAfterDrain || b.terminated || b.holding.mustClose
	b.Cleaner.Start(order, cleanup.ConnState{
		Unanswered:               b.holding.abandonedRequests,
		CancelsOnDisconnect:      b.deps.CancelVanished(),
		ClientHasCancelled:       b.holding.clientRequestedCancel,
		NeedsNoCancel:            b.holding.routedRead.needsNoCancel,
		AnswerIsHeld:             b.holding.confirmation.isHeld,
		ChecksBeforeCancel:       b.deps.Commits != nil,
		HasSQLPreparedStatements: b.statements.SQLNames(),
		HiddenStateCheck:         b.holding.hiddenStateCheck,
		IsBehindPooler:           b.shadowed,
	})
}

// AbandonedRequestMayCommit reports whether the server is still working on a request that the last holder abandoned, and that request may
// commit. It is false once the cleanup has begun.
func (b *Backend) AbandonedRequestMayCommit() bool {
	return b.phase == left && b.holding.abandonedRequests.MayCommit && b.conversation.PendingCount() > 0
}

// cleanupAdapter implements cleanup.Connection.
type cleanupAdapter struct{ b *Backend }

func (c cleanupAdapter) Write(messages []byte) { c.b.conn.Write(messages) }

func (c cleanupAdapter) Queued() int { return c.b.Queued() }

func (c cleanupAdapter) Cancel() { c.b.startCancel(cancelRequest{isInternal: true}) }

func (c cleanupAdapter) CheckBeforeCancel(check cleanup.CancelSafetyCheckParams, then func(cleanup.CancelVerdict)) {
	c.b.checkBeforeCancel(check, func(verdict cancelVerdict) {
		switch {
		case verdict.stale:
			then(cleanup.StaleVerdict)
		case verdict.allowed:
			then(cleanup.MayCancel)
		default:
			then(cleanup.MustNotCancel)
		}
	})
}

func (c cleanupAdapter) LeavePool(isSpared bool) {
	b := c.b
	line := b.deps.Log.Info().Uint64("backend", b.id).Str("host", b.target.Host).Uint32("server_pid", b.login.PID)
	if isSpared {
		line.Msg("request runs on outside the pool: its client has left, and a cancel could expose a commit that no standby has")
	} else {
		line.Msg("request runs on outside the pool: its client has left, and a cancel could leave it half done")
	}
	b.send(&LeftPool{Backend: b})
}

func (c cleanupAdapter) OnCleaned() {
	b := c.b
	b.becomeIdle()
	b.idleSince = b.clock.Now()
	b.reportRequestStopped(true)
	b.send(&Cleaned{Backend: b})
}

func (c cleanupAdapter) Close(why error, saysGoodbye bool) {
	c.b.mayTerminate = saysGoodbye
	c.b.end(true, why)
}

// CloseUncleanable closes the connection as an expected close, because an unexpected loss would count as evidence against the host. The
// host may be healthy: a request or state that a client has left behind is enough to make a cleanup fail.
func (c cleanupAdapter) CloseUncleanable(why error) {
	b := c.b
	b.deps.Log.Info().Uint64("backend", b.id).Str("host", b.target.Host).AnErr("cause", why).Msg("server connection closed: it could not be cleaned")
	b.end(true, why)
}

// actorClock implements cleanup.Clock. Its timers fire as a part of the actor that owns the mailbox.
type actorClock struct {
	eventloop.Loop
	mailbox *eventloop.Mailbox
}

func (c actorClock) NewTimer(fire func()) cleanup.Timer {
	return &loopTimer{loop: c.Loop, Timer: eventloop.Timer{Fire: func() { c.mailbox.Run(fire) }}}
}

// loopTimer implements cleanup.Timer.
type loopTimer struct {
	eventloop.Timer
	loop eventloop.Loop
}

func (t *loopTimer) Set(after time.Duration) { t.loop.SetTimer(&t.Timer, after) }

func (t *loopTimer) Stop() { t.loop.StopTimer(&t.Timer) }
