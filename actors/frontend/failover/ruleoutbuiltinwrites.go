package failover

import (
	"time"

	"fencepost/actors/frontend/recovery"
	"fencepost/actors/lane"
	"fencepost/internal/commitoutcome"
	"fencepost/internal/replay"
)

// The client of a health check such as SELECT pg_is_in_recovery() must not be told that it may have committed, even where the request
// cannot be replayed: in session mode, for example, or if no new primary appears. The SQL shows that the request cannot write, unless the
// database has a user-defined function with the same name as a built-in one. A server is asked whether there is such a name clash. If no
// server answers, Fencepost's copy of the catalog decides.

// builtinsOfTransaction describes the built-in functions that the client's current transaction has used. It returns nil unless the
// transaction has used only built-in functions that cannot write.
func (status *SessionSnapshot) builtinsOfTransaction() *replay.HarmlessBuiltinsTransaction {
	l := status.Lease
	sent, isKept := l.Journal.CurrentTransaction()
	if !isKept || l.Server.CannotMatchAnswers() {
		return nil
	}
	builtins := replay.CheckOnlyHarmlessBuiltins(sent, status.PreparedText)
	if builtins == nil {
		return nil
	}
	if l.InTransaction() {
		builtins.OutcomeIfNoClash = replay.RolledBack
	}
	if known := l.CatalogWatch().CurrentCatalog(status.TransactionBegan); known != nil {
		builtins.HasNoNameClash = !known.HasUserObjectNamed(builtins.Names)
	}
	return builtins
}

// mustCheckBuiltinNames reports whether the client's error must wait until a server has checked that no user-defined object has the name of
// a built-in function in the request.
func (status *SessionSnapshot) mustCheckBuiltinNames(builtins *replay.HarmlessBuiltinsTransaction, facts replay.Loss, decision replay.Decision) bool {
	dependsOnNames := decision.Outcome == replay.Unknown && builtins != nil && len(builtins.Names) > 0
	canWait := !facts.Ending && !status.AnswerIsMidMessage && !status.RequestIsMidMessage && !status.IsReplication()
	return dependsOnNames && canWait && decision.Action != replay.Prove // the read-only check of replay.Prove covers the names too
}

// startBuiltinNameCheck ends the lease, and waits for a connection on which to check the names of the request's built-in functions. The
// request fails whatever the check finds.
func (h *Handler) startBuiltinNameCheck(lost *connectionLoss, decision replay.Decision) NextAction {
	status := lost.session.Snapshot()
	status.Lease.RecordEffectsBeforeCheckin()
	lost.postponedDecision = &decision
	status.State.Pins = 0             // the pinned state is gone with the connection, and the decision ends the session
	status.Checkout.Target = lane.Any // a standby can check the names too, so the client need not wait for a failover
	return h.replayRequest(lost, recovery.Plan{BuiltinNames: lost.request.BuiltinsOnly.Names})
}

// CanCheckBuiltinsOnStandby reports whether a standby could still show that the lost request cannot have written. This is so if the request
// has used only built-in functions, its replay has found no server, and Fencepost's copy of the catalog does not rule out a name clash.
// Without the check, the client would get SQLSTATE 08007.
func (h *Handler) CanCheckBuiltinsOnStandby() bool {
	l := h.loss
	if !l.isInState(recovering) || l.postponedDecision != nil || l.outcome != replay.Unknown {
		return false
	}
	return l.request.BuiltinsOnly != nil && !l.request.BuiltinsOnly.HasNoNameClash
}

// standbyFallbackTimeout is how long a request that has waited in vain for a primary waits for any other server.
const standbyFallbackTimeout = time.Second

// CheckBuiltinsOnStandby is called when a lost request's checkout has been refused. It repeats the checkout for any server, including a
// standby. That server is asked whether a user-defined object has the name of a built-in function in the request. If none has, the request
// cannot have written.
func (h *Handler) CheckBuiltinsOnStandby() NextAction {
	lost := h.loss
	lost.stopRecovery()
	lost.postponedDecision = &replay.Decision{Action: replay.FailStatement, Reason: replay.NoServer}
	checkout := lost.session.Snapshot().Checkout
	checkout.Target = lane.Any
	checkout.Enqueued = lost.Now()
	checkout.Deadline = checkout.Enqueued.Add(standbyFallbackTimeout)
	lost.session.RequeueCheckout()
	return lost.startRecovery(recovery.Plan{BuiltinNames: lost.request.BuiltinsOnly.Names})
}

// ruleOutWrites replaces the outcome Unknown of a failing request, so that its client does not get SQLSTATE 08007. It does so only if the
// request has used only built-in functions that cannot write, and no user-defined object has one of their names. The parameter reason says
// why the request fails.
func (l *connectionLoss) ruleOutWrites(reason replay.Reason) {
	builtins := l.request.BuiltinsOnly
	if builtins == nil || !builtins.HasNoNameClash || l.outcome != replay.Unknown {
		return
	}
	if reason == replay.NotProved && len(builtins.Names) > 0 { // the server knows better than the copy of the catalog
		return
	}
	l.outcome = builtins.OutcomeIfNoClash
	if l.commit != nil {
		l.commit.Result = commitoutcome.NotCommitted
	}
}
