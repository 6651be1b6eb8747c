package frontend

import (
	"time"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

const (
	// limitsPeriod is how often the sessions of a loop are checked, if there are limits at all. No session has a timer of its own.
	limitsPeriod = 250 * time.Millisecond
	// cancelEffect is how long a statement that was cancelled for query_timeout may take to end. After that its session is ended.
	cancelEffect = 5 * time.Second
)

// queryTimeout is what has been done about a request that exceeds query_timeout.
type queryTimeout struct {
	// flushSent is set once Fencepost has sent a Flush of its own for the oldest unanswered request.
	flushSent bool
	// hasCancelled is set once that request has been cancelled.
	hasCancelled bool
	// cancelIsUnderWay is set from a backend.Interrupt until its answer.
	cancelIsUnderWay bool
}

// watchLimits checks all sessions, and does so again and again while the settings have any TimeLimits.
func (s *Sessions) watchLimits() {
	if !s.Deps.Settings.Load().HasTimeLimits {
		s.Loop.StopTimer(&s.limits)
		return
	}
	s.Loop.SetTimer(&s.limits, limitsPeriod)
	s.forEach(func(f *Frontend) {
		f.enforceLimits()
		f.endTurn()
	})
}

func exceeds(took, limit time.Duration) bool { return limit > 0 && took > limit }

// enforceLimits ends what takes too long.
func (f *Frontend) enforceLimits() {
	if f.Route == nil {
		return
	}
	limits, now := &f.Route.TimeLimits, f.Now()
	if f.startup != nil { // a login has limits of its own, but PgBouncer applies query_timeout to its wait too
		if f.phase == phase.Attaching && exceeds(now.Sub(f.connected), limits.Query) && f.Deps.Settings.Load().LikePgBouncer {
			f.fail(pgerr.QueryTimeout())
		}
		return
	}
	if f.sessions.suspended { // the delay is ours
		return
	}
	took := now.Sub(f.requested)
	inTransactionWithoutServer := f.phase == phase.TransactionLost || f.phase == phase.Idle && f.opening != nil
	switch {
	case inTransactionWithoutServer && exceeds(took, limits.IdleTransaction):
		f.fail(pgerr.IdleTransactionTimeout())
	case inTransactionWithoutServer && exceeds(now.Sub(f.txBegan), limits.Transaction):
		f.fail(pgerr.TransactionTimeLimit())
	case inTransactionWithoutServer:
	case f.phase == phase.Idle && f.requested == 0: // it has just logged in
		f.requested = now
	case f.phase == phase.Idle && exceeds(took, limits.Idle):
		f.fail(pgerr.ClientIdleTimeout())
	case f.phase == phase.Waiting:
		f.limitWait(took)
	case f.lease != nil:
		f.limitLease(took)
	}
}

func (f *Frontend) limitWait(took time.Duration) {
	switch {
	case exceeds(took, f.Route.Query):
		f.abandonCheckout(waitedInVain(f.Route))
	case exceeds(took, f.Route.Notify) && !f.toldOfWait:
		f.toldOfWait = true
		f.Conn.Write(wire.AppendNotice(nil, pgerr.Queued()))
	}
}

// waitedInVain is the error for query_timeout in the queue. Where only an operator can give the shard a primary, the hint says how.
func waitedInVain(r *shared.Route) *pgerr.Error {
	if v := r.Spec.Shard.View(); v.Elected == "" && v.Hint != "" {
		return pgerr.QueryTimeout().WithHint("Nothing was sent, so it is safe to retry. " + v.Hint)
	}
	return pgerr.QueryTimeout()
}

// limitLease is for a session that has a server connection. One that keeps it between transactions is not idle in the sense of
// client_idle_timeout, as with PgBouncer.
func (f *Frontend) limitLease(took time.Duration) {
	limits, server := &f.Route.TimeLimits, f.lease.Server
	isActive := f.phase == phase.Active
	// A client that stops in the middle of a long Parse is idle, although the server has a message that it has not answered.
	stopsInParse := isActive && f.lease.OnlyAwaitsRestOfLongParse()
	switch {
	case isActive && server.Idle():
	case isActive && exceeds(f.Now().Sub(f.txBegan), limits.Transaction):
		f.kill(pgerr.TransactionTimeLimit())
	case isActive && server.AllAnswered() && f.scanner.AtBoundary():
		if exceeds(took, limits.IdleTransaction) {
			f.kill(pgerr.IdleTransactionTimeout())
		}
	case isActive && f.hasStalledMidRequest():
		f.kill(pgerr.IdleTransactionTimeout())
	case isActive && server.AllAnswered(): // The server skips the message that is arriving.
	case stopsInParse && !f.lease.InTransaction() && exceeds(took, limits.Idle):
		f.kill(pgerr.ClientIdleTimeout())
	case exceeds(took, limits.Query):
		f.queryTimedOut(took)
	}
}

// queryTimedOut deals with a request that exceeds query_timeout. As a rule it is cancelled. The server then says what has become of it,
// and the session goes on.
func (f *Frontend) queryTimedOut(took time.Duration) {
	timeout := &f.lease.timeout
	switch {
	case f.failover.IsRecovering() && f.ownQuery.hasPurpose(relay.ForReplay):
		f.refuseRequest(pgerr.QueryTimeout())
	case f.serverMayKeepAnswersBack() && !timeout.flushSent:
		timeout.flushSent = true
		f.lease.Backend.Write(flushMessage)
	case f.Deps.Settings.Load().LikePgBouncer:
		f.kill(pgerr.QueryNotCanceled().WithHint("The request took longer than query_timeout and is being cancelled."))
	case took > f.Route.Query+cancelEffect:
		f.kill(pgerr.QueryNotCanceled())
	case f.phase == phase.Active && !timeout.hasCancelled && !timeout.cancelIsUnderWay:
		timeout.hasCancelled = true
		f.AddLogFields(f.Deps.Log.Info()).Dur("query_timeout", f.Route.Query).Msg("statement cancelled: it took longer than query_timeout")
		f.NoteError(pgerr.QueryNotCanceled().WithHint("Statements were cancelled because they took longer than query_timeout. SHOW QUERIES lists them."))
		f.cancelForQueryTimeout()
	}
}

// serverMayKeepAnswersBack reports whether the server may have finished its work, and only waits for a Sync or a Flush to say so.
func (f *Frontend) serverMayKeepAnswersBack() bool {
	canSendFlush := f.phase == phase.Active && !f.terminated && f.scanner.AtBoundary()
	return canSendFlush && f.lease.Server.NeedsSync()
}
