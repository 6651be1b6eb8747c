package relay

import (
	"fencepost/actors/backend/serversession"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// The clients of a connection share the plans inside functions. A lease begins with plans that fit the client's settings. This file deals
// with a client that changes a planner setting afterwards, as with SET LOCAL, or creates a table that hides the one in a plan.

// MayChangePlanning reports whether a text may change a planner setting, or the table that a name stands for.
func MayChangePlanning(facts sqltext.Facts) bool {
	return SetsFormatSetting(facts) || facts.Has(sqltext.MayChangeCatalog)
}

// MayCacheFunctionPlans reports whether a statement may run a function in SQL or a procedural language.
func MayCacheFunctionPlans(effects catalog.EffectFlags) bool {
	return effects&(catalog.CallsUserFunction|catalog.RunsOpaqueCode) != 0
}

// noteFunctionPlans is called for each statement with any effect that is being sent.
func (l *Lease) noteFunctionPlans(facts sqltext.Facts, effects catalog.EffectFlags) {
	resetsPlanner := facts.MayAffectSession(sqltext.ResetsSettings|sqltext.ResetsAll) && serversession.HasPlannerSettings(l.Session.Settings)
	l.MayPlanDifferently = l.MayPlanDifferently || MayChangePlanning(facts) || resetsPlanner
	if !MayCacheFunctionPlans(effects) {
		return
	}
	l.Backend.Session.NoteFunctionPlans(l.Session.Settings, l.Now())
	if l.MayPlanDifferently {
		l.Leftovers.Leftovers |= serversession.ConstantFoldedPlans
	}
}

// discardInheritedPlans puts DISCARD PLANS in front of the present Query or Bind, if that may run a function whose plans would differ
// from those at the start of the lease, and other clients have left plans. It may make the message wait instead.
func (r *ChunkForwarder) discardInheritedPlans(facts sqltext.Facts) {
	b, server := r.Backend, r.Server
	if !MayCacheFunctionPlans(r.SideEffects.Flags) || !b.Session.HasInheritedFunctionPlans() {
		return
	}
	needsOwnPlans := r.MayPlanDifferently || MayChangePlanning(facts)
	if !needsOwnPlans || !r.CanReplaceQuery() || b.Login().IsBehindPgpool {
		return
	}
	// A receipt exchange takes over a request that begins a transaction, and expects no other answers.
	mayHaveReceipt := server.TxStatus() != wire.TxOpen && r.Route.Failover.ResolvesCommits
	mayAddRequest := server.IsBetweenRequests() && !mayHaveReceipt && !b.HasPrelude()
	switch {
	case r.message.Type == wire.MsgQuery && server.OwesReadyForQuery():
		r.WaitForAnswers() // An earlier request may make the transaction fail.
	case server.TxStatus() == wire.TxFailed:
	case r.message.Type == wire.MsgBind:
		r.BeginEdit()
		r.EditedOutput = b.Statements().AppendDiscardPlans(r.EditedOutput)
		b.Session.ForgetFunctionPlans()
	case mayAddRequest && !r.mustPrecedeSnapshot(facts):
		r.BeginEdit()
		r.EditedOutput = b.AppendDiscardPlansRequest(r.EditedOutput)
		b.Session.ForgetFunctionPlans()
	}
}
