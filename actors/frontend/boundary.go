package frontend

import (
	"bytes"
	"time"

	"fencepost/actors/frontend/ending"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file finds the moment for a session that has to end between two transactions (Frontend.ending).

// quietTime is how long a client must have been idle before it gets that error unasked. If libpq reads an error together with the
// ReadyForQuery before it, it takes the error for a notice, and its application never sees the SQLSTATE. So a busy client gets the error as
// the answer to its next request.
const quietTime = 250 * time.Millisecond

// drain ends the session with e at its next transaction boundary, which may be now. With atOnce it does not wait for one.
func (f *Frontend) drain(e *pgerr.Error, atOnce bool) {
	// A doomed session has lost its server inside a transaction. Either f.loss answers for that transaction, or f.ending is already set.
	isDoomed := f.phase == phase.Doomed
	switch {
	case !isDoomed:
		f.ending = e
	case f.loss != nil: // the loss of its transaction says more than e
		f.ending = f.loss.transaction.Lost
	}
	if hasStarted := f.Self != nil; hasStarted && (atOnce || isDoomed) {
		f.fail(f.ending)
	}
	f.endTurn()
}

// endIfDue is called at the end of each turn of such a session.
func (f *Frontend) endIfDue() {
	switch verdict := f.verdict(f.reasonToEnd()); {
	case verdict == ending.Stay:
	case verdict == ending.CheckPins:
		f.checkPins()
	case f.isIdle() && f.Now().Sub(max(f.requested, f.connected)) < quietTime:
		f.sessions.awaitQuiet()
	default:
		f.fail(f.ending)
	}
}

// beginsLateRequest reports whether the bytes p of such a session begin a request that must not run any more.
func (f *Frontend) beginsLateRequest(p []byte) bool {
	return f.isIdle() && f.verdict(f.reasonToEnd()) == ending.End && p[0] != wire.MsgTerminate
}

func (f *Frontend) answerLateRequest(p []byte) {
	if f.endsPipeline(p) {
		f.answerEndOfPipeline(p)
	} else {
		f.fail(f.ending)
	}
}

// answerEndOfPipeline answers the Sync that p begins with. That does not count as a request, so it cannot put off the end.
func (f *Frontend) answerEndOfPipeline(p []byte) {
	f.Conn.Write(wire.AppendReadyForQuery(nil, wire.TxIdle))
	f.Conn.Stash(p[len(loneSync):])
	f.stashPending = true
}

var loneSync = wire.AppendSync(nil)

// endsPipeline reports whether an idle client's bytes begin with a Sync that belongs to the work before it. psycopg sends one when it
// leaves a pipeline, and an error in answer would make a committed transaction look failed. Like all users of libpq, it describes each
// portal. Drivers that ping with a lone Sync, such as sqlx, describe none.
func (f *Frontend) endsPipeline(p []byte) bool {
	return f.session.DescribesPortals && bytes.HasPrefix(p, loneSync)
}

// awaitQuiet gives all sessions another turn within quietTime. No session has a timer of its own.
func (s *Sessions) awaitQuiet() {
	if !s.quiet.Armed() {
		s.Loop.SetTimer(&s.quiet, quietTime)
	}
}

// recheck follows a reload. A session whose database or pool is not there any more ends at its next transaction boundary, and any other
// takes the new limits. The pool mode stays that of the login.
func (f *Frontend) recheck(settings *shared.Settings) {
	if f.Route == nil || f.phase == phase.Ended || f.ending != nil {
		return
	}
	route, err := settings.Route(f.Database, f.User)
	if err != nil || route.Pool != f.Route.Pool.Shared() {
		f.drain(pgerr.DatabaseChanged(), false)
		return
	}
	f.SetRoute(route.ForReplication(f.Route.Pool.Replication))
}
