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

// This file is the target's side of pg_cancel_backend() and pg_terminate_backend(). Package signals is the caller's.

// signalled carries out what another client, or this one, asks for by this client's process ID.
func (f *Frontend) signalled(m *cancelkey.SignalRequest) {
	done := func(isConfirmed bool) {
		if isConfirmed {
			m.Answer(cancelkey.Result{Facts: cancelkey.Done})
		} else {
			m.Answer(cancelkey.Result{Facts: cancelkey.Unconfirmed})
		}
	}
	switch {
	case f.phase == phase.Ended:
		m.Answer(cancelkey.Result{})
	case m.Owner != f.session.Owner(&f.Client):
		m.Answer(cancelkey.Result{Facts: cancelkey.Denied})
	case m.Verb == cancelkey.Find:
		done(true)
	case m.Verb == cancelkey.Cancel:
		f.cancelUntilBegun(maxCancelRepeats, done)
	case f.lease != nil && f.lease.ConditionWithoutInspection() != pool.Clean:
		f.lease.Backend.StopWork(done)
		f.kill(pgerr.Terminated())
	default:
		f.kill(pgerr.Terminated())
		done(true)
	}
}

const (
	// timeToBegin is how long a driver and a server may take from one step of a statement to the next.
	timeToBegin      = 100 * time.Millisecond
	maxCancelRepeats = 20
)

// cancelUntilBegun repeats a cancel that may have come before its statement, unless the client gets an error. A server ignores such a
// cancel. When many clients time out together, that is common: each cancel frees a connection for a client whose own cancel is next.
func (f *Frontend) cancelUntilBegun(repeats int, done func(isConfirmed bool)) {
	mayRepeat := repeats > 0 && f.statementMayNotHaveBegun()
	failures := f.failures
	isOver := func() bool { return f.failures != failures || f.phase == phase.Ended }
	repeat := func() {
		if isOver() {
			done(true)
			return
		}
		f.cancelUntilBegun(repeats-1, done)
		f.endTurn()
	}
	wasDelivered := true
	sent := func() {
		if !wasDelivered || !mayRepeat || isOver() {
			done(wasDelivered)
			return
		}
		f.Loop.SetTimer(&eventloop.Timer{Fire: func() { f.mailbox.Run(repeat) }}, timeToBegin)
	}
	f.cancelQuery(&cancelkey.CancelQuery{Done: sync.OnceFunc(sent), Failed: func() { wasDelivered = false }})
}

// statementMayNotHaveBegun also holds just after an answer, because many drivers prepare a statement in a request of its own.
func (f *Frontend) statementMayNotHaveBegun() bool {
	awaitsExecute := f.lease != nil && f.lease.Server.NeedsSync() && !f.lease.Server.Running()
	return awaitsExecute || f.Now().Sub(f.requested) < timeToBegin
}
