package relay

import (
	"fencepost/actors/backend"
	"fencepost/actors/backend/serversession"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// DISCARD ALL neither closes the connections of dblink and postgres_fdw, nor drops a temporary replication slot. This file keeps a
// connection's next client from inheriting such state if no catalog shows whether the client has created any
// (docs/dev/decisions/0142-asking-for-hidden-state.md).

func (l *Lease) hiddenStateSources() *catalog.HiddenStateSources {
	return &l.Backend.Login().Origin.HiddenStateSources
}

func (l *Lease) knownCode() state.KnownCode {
	return l.hiddenStateSources().KnownCode(l.CatalogWatch().LatestCatalog())
}

// leaveHiddenStateToCleanup makes the connection's cleanup ask the server for hidden state.
func (l *Lease) leaveHiddenStateToCleanup() {
	l.Leftovers.HiddenStateCheck = l.hiddenStateSources().HiddenStateCheck(l.knownCode())
}

func (l *Lease) serverVersion() int {
	return backend.MajorVersion(l.Backend.Login().Params["server_version"])
}

// noteOpaqueCode is called for a statement that runs code which Fencepost cannot read. If that code can leave state for which the server
// cannot be asked, the connection is closed before its next client.
func (l *Lease) noteOpaqueCode() {
	sources := l.hiddenStateSources()
	if sources.CheckIsIncomplete() || sources.MayUseFDW() && !l.canRuleOutFDWSessions() {
		l.Leftovers.Leftovers |= serversession.IrremovableState
	}
}

// hiddenStateCheck returns the statements that end an inspection after code that Fencepost could not read. There are none if the client is
// pinned already and its connection will be closed.
func (l *Lease) hiddenStateCheck() []string {
	changes := l.Session.UninspectedChanges
	isKnown := l.Session.Pins&state.PinUnmovableState != 0 && l.Leftovers.Leftovers.Has(serversession.IrremovableState)
	if !changes.MayHaveEffect(sqltext.RunsUnseenCode) || changes.LastInspection.CannotCheckHiddenState || isKnown {
		return nil
	}
	known := changes.KnownCode
	if changes.LastInspection.Catalogs != state.CanReadAllCatalogs {
		known = state.KnownCode{}
	}
	statements := l.hiddenStateSources().HiddenStateCheck(known)
	if len(statements) == 0 {
		return nil
	}
	return append([]string{state.LeaveRoleQuery}, statements...)
}

// applyHiddenStateResult records what an inspection has shown of hidden state.
func (l *Lease) applyHiddenStateResult(answer *state.InspectionResult) {
	changes := l.Session.UninspectedChanges
	if !changes.MayHaveEffect(sqltext.RunsUnseenCode) {
		return
	}
	if answer.HasHiddenState || catalog.CallsLeaveHiddenState(changes.UnknownFunctions(), answer.FunctionSources) {
		changes.AddStatement(&sqltext.SessionReport{Effects: sqltext.LeavesInvisibleState | sqltext.LeavesPermanentState}, nil)
	}
	// The login of the connection that replaces this one finds out anew what can be checked.
	if answer.IsUncheckable || changes.LastInspection.CannotCheckHiddenState {
		l.Leftovers.Leftovers |= serversession.IrremovableState
	}
	cannotShowFDW := l.serverVersion() < state.MinVersionToDetectFDW
	if answer.HasLoadedFDW || cannotShowFDW && l.hiddenStateSources().CanDisconnectFDW {
		l.Leftovers.Leftovers |= serversession.FDWSessions
	}
}

// noteLeavingUninspected is called at the end of a lease in transaction or statement mode. If an inspection would have asked for hidden
// state, the connection's cleanup does that instead.
func (l *Lease) noteLeavingUninspected() {
	if !l.Unverified.HasRun && !l.Session.UninspectedChanges.MayHaveEffect(sqltext.RunsUnseenCode) {
		return
	}
	l.leaveHiddenStateToCleanup()
	if l.hiddenStateSources().MayUseFDW() && l.canRuleOutFDWSessions() {
		l.Leftovers.Leftovers |= serversession.FDWSessions
	}
}

// canRuleOutFDWSessions reports whether state.DisconnectFDWSQL succeeds at least in a session that has not used postgres_fdw.
func (l *Lease) canRuleOutFDWSessions() bool {
	return l.hiddenStateSources().CanDisconnectFDW || l.serverVersion() >= state.MinVersionToDetectFDW
}

// leftoverStateOfFDW returns the leftover state that a use of postgres_fdw causes. It is irremovable if the server is too old to disconnect
// its remote sessions.
func (l *Lease) leftoverStateOfFDW() serversession.Leftovers {
	if l.serverVersion() < state.MinVersionToDisconnectFDW {
		return serversession.IrremovableState
	}
	return serversession.FDWSessions
}

// NoteFDWCleanupFailed is called after a failed attempt to remove leftover state. If that state included postgres_fdw's remote sessions,
// the attempt might fail in the same way for each later client, so the connection is marked to be closed.
func (l *Lease) NoteFDWCleanupFailed() {
	if l.Backend.Session.EarlierClientLeftovers().Has(serversession.FDWSessions) {
		l.Backend.Session.AddEarlierClientLeftovers(serversession.IrremovableState)
	}
}
