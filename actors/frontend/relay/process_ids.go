package relay

import (
	"fencepost/actors/backend/reportedpid"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/cancelkey"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// This file records what a client learns about the IDs of server processes. Package signalbackend needs that to refuse a signal whose
// target is ambiguous, and package listen to keep other clients' notifications from looking like the client's own.

// noteProcessIDs records the process IDs that a statement with these effects shows to the client. mayRepeatUnseen is true if later runs of
// the statement will not be recorded.
func (l *Lease) noteProcessIDs(effects catalog.EffectFlags, mayRepeatUnseen bool) {
	// A statement that also signals has made its choice already, and must not vouch for the client's next signal.
	if effects&(catalog.ListsProcesses|catalog.SignalsProcess) == catalog.ListsProcesses {
		l.Session.EnsureKnownProcesses().NoteListing(l.Now(), mayRepeatUnseen)
	}
	if effects&catalog.ReportsProcessID == 0 {
		return
	}
	b := l.Backend
	l.Session.EnsureKnownProcesses().NoteOwn(b.Login().PID)
	if b.ReportedPID() == nil {
		b.SetReportedPID(l.Deps.ReportedPIDs.Add(l.ClusterHash(), b.Login().PID, l.ID))
	}
	b.ReportedPID().NoteReport(l.Session.InSessionMode)
}

// ClusterHash identifies the cluster of the leased connection, in the same way on every member of a fleet.
func (l *Lease) ClusterHash() reportedpid.ClusterHash {
	return cancelkey.HashRole(l.Backend.Session.LoginIdentity().Value().ClusterID)
}

// releaseReportedPID has the connection closed if a signal for the client may still be on its way to the server process.
func (l *Lease) releaseReportedPID() {
	if p := l.Backend.ReportedPID(); p != nil && p.EndLease() {
		l.Backend.Session.AddEarlierClientLeftovers(serversession.IrremovableState)
	}
}

// CallsSignallingFunction reports whether a text calls a user's function that may call pg_cancel_backend() or pg_terminate_backend().
func (l *Lease) CallsSignallingFunction(facts sqltext.Facts, text []byte) bool {
	if !facts.MayAffectSession(sqltext.CallsUserCode|sqltext.RunsUnseenCode) || l.Route.CatalogWatch == nil {
		return false
	}
	known := l.CatalogWatch().LatestCatalog()
	return known.UnionOfAllEffects().Flags&catalog.SignalsProcess != 0 && known.IndirectEffectsOf(text).Flags&catalog.SignalsProcess != 0
}
