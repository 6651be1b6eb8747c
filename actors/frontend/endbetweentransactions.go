package frontend

import (
	"bytes"
	"time"

	"fencepost/actors/frontend/endpolicy"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file picks the moment at which to close a session that has to end between two transactions (Frontend.ending).

// minIdleBeforeFatal is how long a client must have been idle before it is sent the error that ends its session, without having sent a
// request. If libpq reads an error together with the preceding ReadyForQuery, it takes the error for a notice, and the application never
// sees the SQLSTATE. So a busy client gets the error as the answer to its next request.
const minIdleBeforeFatal = 250 * time.Millisecond

// endAfterTransaction ends the session with e at its next transaction boundary, which may be now. With atOnce it does not wait for a
// boundary. A session whose transaction was lost ends at once too, with the error that it already has instead of e.
func (f *Frontend) endAfterTransaction(e *pgerr.Error, atOnce bool) {
	// In phase TransactionLost, either f.failover answers the requests of the lost transaction, or f.ending is already set.
	hasLostTransaction := f.phase == phase.TransactionLost
	switch {
	case !hasLostTransaction:
		f.ending = e
	case f.failover.IsHandlingLoss(): // the error for the lost transaction is more informative than e
		f.ending = f.failover.TransactionError()
	}
	if hasStarted := f.Self != nil; hasStarted && (atOnce || hasLostTransaction) {
		f.fail(f.ending)
	}
	f.endTurn()
}

// endIfBetweenTransactions ends the session with the error f.ending, unless endVerdict keeps the session for now or an idle client has not
// been idle for minIdleBeforeFatal yet. It is called at the end of each turn while f.ending is set.
func (f *Frontend) endIfBetweenTransactions() {
	switch verdict := f.endVerdict(f.reasonToEnd()); {
	case verdict == endpolicy.KeepSession:
	case verdict == endpolicy.CheckPins:
		f.checkPins()
	case f.isIdle() && f.Now().Sub(max(f.requested, f.connected)) < minIdleBeforeFatal:
		f.sessions.scheduleIdleRecheck()
	default:
		f.fail(f.ending)
	}
}

// isRequestTooLate reports whether the bytes p begin a request that must not run, because the session is due to end. f.ending must be set.
func (f *Frontend) isRequestTooLate(p []byte) bool {
	return f.isIdle() && f.endVerdict(f.reasonToEnd()) == endpolicy.EndSession && p[0] != wire.MsgTerminate
}

func (f *Frontend) rejectLateRequest(p []byte) {
	if f.endsPipeline(p) {
		f.answerEndOfPipeline(p)
	} else {
		f.fail(f.ending)
	}
}

// answerEndOfPipeline answers the Sync that p begins with. This Sync does not count as a request, so it cannot delay the end of the
// session.
func (f *Frontend) answerEndOfPipeline(p []byte) {
	f.Conn.Write(wire.AppendReadyForQuery(nil, wire.TxIdle))
	f.Conn.Stash(p[len(loneSync):])
	f.stashPending = true
}

var loneSync = wire.AppendSync(nil)

// endsPipeline reports whether an idle client's bytes begin with a Sync that only completes the client's earlier work. psycopg sends such a
// Sync when it leaves a pipeline, and an error in answer would make a committed transaction look failed. Like all users of libpq, psycopg
// describes each portal. Drivers that ping with a lone Sync, such as sqlx, describe no portals.
func (f *Frontend) endsPipeline(p []byte) bool {
	return f.session.DescribesPortals && bytes.HasPrefix(p, loneSync)
}

// scheduleIdleRecheck has endTurn called on all sessions within minIdleBeforeFatal. The sessions share one timer.
func (s *Sessions) scheduleIdleRecheck() {
	if !s.quiet.Armed() {
		s.Loop.SetTimer(&s.quiet, minIdleBeforeFatal)
	}
}

// applyReloadedSettings updates the session after a reload. If its database or pool no longer exists, the session ends at its next
// transaction boundary. Otherwise it takes the new limits. It keeps the pool mode that it had at login.
func (f *Frontend) applyReloadedSettings(settings *shared.Settings) {
	if f.Route == nil || f.phase == phase.Ended || f.ending != nil {
		return
	}
	route, err := settings.Route(f.Database, f.User)
	if err != nil || route.Pool != f.Route.Pool.Shared() {
		f.endAfterTransaction(pgerr.DatabaseChanged(), false)
		return
	}
	f.SetRoute(route.ForReplication(f.Route.Pool.Replication))
}
