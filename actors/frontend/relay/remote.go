package relay

import (
	"fencepost/actors/backend"
	"fencepost/internal/state"
)

// This file keeps the sessions that postgres_fdw has opened on other servers from the next client. DISCARD ALL does not close them.

// residueOfForeignTables returns what postgres_fdw leaves on the lease's server.
func (l *Lease) residueOfForeignTables() backend.Residue {
	if backend.MajorVersion(l.Backend.Login().Params["server_version"]) < state.CloseRemoteSessionsFrom {
		return backend.Irremovable
	}
	return backend.RemoteSessions
}

// GiveUpOnRemoteSessions is called after a failed attempt to remove residue. If remote sessions were part of it, each later client
// might fail in the same way, so the connection is closed instead.
func (l *Lease) GiveUpOnRemoteSessions() {
	if l.Backend.ForeignResidue().Has(backend.RemoteSessions) {
		l.Backend.SuspectResidue(backend.Irremovable)
	}
}

// suspectRemoteSessions is for session mode, where Fencepost does not follow which tables the client has used.
func (l *Lease) suspectRemoteSessions() {
	login := l.Backend.Login()
	origin := &login.Origin
	switch {
	case l.BytesSent == 0 || !origin.HasFDW || origin.LacksUserMapping:
	case origin.CanDisconnectFDW, backend.MajorVersion(login.Params["server_version"]) >= state.ShowsLoadedFDWFrom:
		l.Leftovers.Residue |= backend.RemoteSessions
	default:
		l.Leftovers.Residue |= backend.Irremovable
	}
}

// mayHaveLoadedFDW takes the answer to an inspection. Where that cannot tell, remote sessions are closed on a guess, unless that would
// take a new connection for each transaction.
func (l *Lease) mayHaveLoadedFDW(answer *state.Answer) bool {
	login := l.Backend.Login()
	if login.Origin.CanDisconnectFDW && backend.MajorVersion(login.Params["server_version"]) < state.ShowsLoadedFDWFrom {
		return true
	}
	return answer.HasLoadedFDW
}
