package relay

import (
	"fencepost/actors/backend/serversession"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// The clients of a connection share the plans inside functions. A lease begins with plans that fit the client's settings. This file deals
// with a client that changes a planner setting afterwards, as with SET LOCAL.

// mayCacheFunctionPlans are the effects of a statement that may run a function in SQL or a procedural language.
const mayCacheFunctionPlans = catalog.CallsUserFunction | catalog.RunsOpaqueCode

// PlansFunctionsUnderOwnSettings reports whether one text may both change a planner setting and run a function.
func PlansFunctionsUnderOwnSettings(facts sqltext.Facts, effects catalog.EffectFlags) bool {
	return effects&mayCacheFunctionPlans != 0 && SetsFormatSetting(facts)
}

// noteFunctionPlans is called for each statement with any effect that is being sent.
func (l *Lease) noteFunctionPlans(facts sqltext.Facts, effects catalog.EffectFlags) {
	resetsPlanner := facts.MayAffectSession(sqltext.ResetsSettings|sqltext.ResetsAll) && serversession.HasPlannerSettings(l.Session.Settings)
	l.MayHaveChangedPlanner = l.MayHaveChangedPlanner || SetsFormatSetting(facts) || resetsPlanner
	if effects&mayCacheFunctionPlans == 0 {
		return
	}
	l.Backend.Session.NoteFunctionPlans(l.Session.Settings, l.Now())
	if l.MayHaveChangedPlanner {
		l.Leftovers.Leftovers |= serversession.ConstantFoldedPlans
	}
}

// discardInheritedPlans puts DISCARD PLANS in front of the present Query or Bind, if that may run a function under other planner settings
// than the lease began with, and other clients have left plans. It may make the message wait instead.
func (r *ChunkForwarder) discardInheritedPlans(facts sqltext.Facts) {
	b, server := r.Backend, r.Server
	if r.SideEffects.Flags&mayCacheFunctionPlans == 0 || !b.Session.HasInheritedFunctionPlans() {
		return
	}
	if !r.MayHaveChangedPlanner && !SetsFormatSetting(facts) || !r.CanReplaceQuery() || b.Login().IsBehindPgpool {
		return
	}
	// A receipt exchange takes over a request that begins a transaction, and expects no other answers.
	mayAddRequest := server.TxStatus() == wire.TxOpen || !r.Route.Failover.ResolvesCommits
	switch {
	case r.message.Type == wire.MsgQuery && server.OwesReadyForQuery():
		r.WaitForAnswers() // An earlier request may make the transaction fail.
	case server.TxStatus() == wire.TxFailed:
	case r.message.Type == wire.MsgBind:
		r.BeginEdit()
		r.EditedOutput = b.Statements().AppendDiscardPlans(r.EditedOutput)
		b.Session.ForgetFunctionPlans()
	case server.IsBetweenRequests() && mayAddRequest && !b.HasPrelude() && !r.mustPrecedeSnapshot(facts):
		r.BeginEdit()
		r.EditedOutput = b.AppendDiscardPlansRequest(r.EditedOutput)
		b.Session.ForgetFunctionPlans()
	}
}
