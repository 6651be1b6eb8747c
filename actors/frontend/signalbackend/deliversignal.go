package signalbackend

import (
	"cmp"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/relay"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// targetAnswerTimeout is how long a caller waits for the target's answer. It also caps the timeout argument of pg_terminate_backend().
const targetAnswerTimeout = cluster.CancelAckTimeout

// callOutcome is the result of a call of pg_cancel_backend() or pg_terminate_backend(). If it has neither a target nor an error, Fencepost
// has done nothing, and the server gets the statement.
type callOutcome struct {
	// targetTag is the cancelkey.SignalResult.ClientTag of the only client that has the call's process ID.
	targetTag uint64
	err       *pgerr.Error
	// isUnknownID says that no client has the process ID. timedOut says that the call's timeout has expired.
	isUnknownID, timedOut bool
}

// deliverSignal finds the target of a call, checks the caller's permission, and cancels or terminates the target, all in the background.
// The callback check returns the permission, and may block. The last callback gets the outcome on the event loop, unless isWanted reports
// false by then. If isWanted already reports false after the permission check, the target is not signalled.
func (c *caller) deliverSignal(call *signalCall, check func() permission, isWanted func() bool, then func(callOutcome) relay.ResponderDecision) {
	signal := cancelkey.Signal{Action: cancelkey.Find, ProcessID: call.processID, SenderRole: c.session.UserRoleAndShardHash(c.Client)}
	loginOID := c.session.Identity.Value().UserOID
	find := func() callOutcome {
		found := outcomeOf(c.sendAndAwaitResult(signal, targetAnswerTimeout), call.processID)
		if found.targetTag == 0 {
			return found
		}
		switch p := check(); {
		case !p.isKnownFor(call):
			return callOutcome{}
		case !p.allows(call, loginOID):
			return callOutcome{err: pgerr.SignalDenied(call.processID)}
		}
		return found
	}
	finish := func(o callOutcome) relay.ResponderDecision {
		if !isWanted() {
			return relay.ResponderDecision{}
		}
		return then(o)
	}
	c.inBackground(find, func(found callOutcome) relay.ResponderDecision {
		if found.targetTag == 0 || !isWanted() {
			return finish(found)
		}
		signal.ClientTag = found.targetTag
		c.inBackground(func() callOutcome { return c.cancelOrTerminate(call, signal) }, finish)
		return relay.ResponderDecision{}
	})
}

// cancelOrTerminate blocks until the target has answered.
func (c *caller) cancelOrTerminate(call *signalCall, signal cancelkey.Signal) callOutcome {
	signal.Action = cancelkey.Cancel
	if call.Terminates {
		signal.Action = cancelkey.Terminate
	}
	result := c.sendAndAwaitResult(signal, cmp.Or(call.timeout, targetAnswerTimeout))
	if call.timeout > 0 && result.Flags&cancelkey.Unconfirmed != 0 {
		return callOutcome{targetTag: signal.ClientTag, timedOut: true}
	}
	return outcomeOf(result, call.processID)
}

// sendAndAwaitResult sends a signal to the cancel registry, and blocks for at most limit until the result arrives. It reads only fields of
// the client that never change.
func (c *caller) sendAndAwaitResult(signal cancelkey.Signal, limit time.Duration) cancelkey.SignalResult {
	answer := make(chan cancelkey.SignalResult, 1)
	c.Root.Send(c.Deps.CancelRegistry, &cancelkey.SignalRequest{Signal: signal, Answer: func(r cancelkey.SignalResult) { answer <- r }})
	select {
	case result := <-answer:
		return result
	case <-time.After(limit):
		return cancelkey.SignalResult{Flags: cancelkey.Unconfirmed}
	}
}

func outcomeOf(r cancelkey.SignalResult, id uint32) callOutcome {
	switch {
	case r.Flags == 0:
		return callOutcome{isUnknownID: true}
	case r.Flags == cancelkey.Done:
		return callOutcome{targetTag: r.ClientTag}
	case r.Flags&cancelkey.Ambiguous != 0:
		return callOutcome{err: pgerr.SignalAmbiguous(id)}
	case r.Flags&cancelkey.Denied != 0:
		return callOutcome{err: pgerr.SignalDenied(id)}
	}
	return callOutcome{err: pgerr.SignalUnconfirmed(id)}
}

// appendResult appends the result row of a call that Fencepost has carried out. If the call has timed out, a warning precedes the row.
func (c *signalCall) appendResult(out []byte, o callOutcome) []byte {
	yes, no := "t", "f"
	if c.resultFormat == pgtype.BinaryFormatCode {
		yes, no = "\x01", "\x00"
	}
	if o.timedOut {
		return wire.AppendDataRow(wire.AppendWarning(out, pgerr.NotTerminatedInTime(c.processID)), []string{no})
	}
	return wire.AppendDataRow(out, []string{yes})
}
