package frontend

import (
	"sync"
	"time"

	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane/pool"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
)

// This file handles pg_cancel_backend() and pg_terminate_backend() in the session that is their target. Package signalbackend handles them
// in the calling session.

// onSignalRequest carries out a signal that is addressed to this client's process ID. The sender may be another client or this one.
func (f *Frontend) onSignalRequest(m *cancelkey.SignalRequest) {
	done := func(isConfirmed bool) {
		if isConfirmed {
			m.Answer(cancelkey.SignalResult{Flags: cancelkey.Done})
		} else {
			m.Answer(cancelkey.SignalResult{Flags: cancelkey.Unconfirmed})
		}
	}
	switch {
	case f.phase == phase.Ended:
		m.Answer(cancelkey.SignalResult{})
	case m.SenderRole != f.session.UserRoleAndShardHash(&f.Client):
		m.Answer(cancelkey.SignalResult{Flags: cancelkey.Denied})
	case m.Action == cancelkey.Find:
		done(true)
	case m.Action == cancelkey.Cancel:
		f.cancelWithRetries(maxCancelRepeats, done)
	case f.lease != nil && f.lease.UninspectedCheckinCondition() != pool.Clean:
		f.lease.Backend.TerminateRunningRequest(done)
		f.kill(pgerr.TerminatedByOtherClient())
	default:
		f.kill(pgerr.TerminatedByOtherClient())
		done(true)
	}
}

const (
	// statementStartDelay is how long a driver and a server may take from one step of a statement to the next.
	statementStartDelay = 100 * time.Millisecond
	maxCancelRepeats    = 20
)

// cancelWithRetries cancels the client's statement. A server ignores a cancel that arrives before its statement, so the cancel is repeated
// while the statement may not have begun, until the client gets an error. The parameter repeats limits how often. Early cancels are common
// when many clients time out together: each cancel frees a connection for a client whose own cancel is next.
func (f *Frontend) cancelWithRetries(repeats int, done func(isConfirmed bool)) {
	mayRepeat := repeats > 0 && f.statementMayNotHaveBegun()
	failures := f.failures
	isOver := func() bool { return f.failures != failures || f.phase == phase.Ended }
	repeat := func() {
		if isOver() {
			done(true)
			return
		}
		f.cancelWithRetries(repeats-1, done)
		f.endTurn()
	}
	wasDelivered := true
	sent := func() {
		if !wasDelivered || !mayRepeat || isOver() {
			done(wasDelivered)
			return
		}
		f.Loop.SetTimer(&eventloop.Timer{Fire: func() { f.mailbox.Run(repeat) }}, statementStartDelay)
	}
	f.cancelQuery(&cancelkey.CancelQuery{Done: sync.OnceFunc(sent), Failed: func() { wasDelivered = false }})
}

// statementMayNotHaveBegun reports whether a cancel that is sent now may reach the server before the client's statement. It is also true
// just after an answer, because many drivers prepare a statement in a separate request.
func (f *Frontend) statementMayNotHaveBegun() bool {
	awaitsExecute := f.lease != nil && f.lease.Server.NeedsSync() && !f.lease.Server.IsRunningStatement()
	return awaitsExecute || f.Now().Sub(f.requested) < statementStartDelay
}
