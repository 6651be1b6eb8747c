package relay

import (
	"fencepost/actors/backend"
	"fencepost/actors/backend/serversession"
	"fencepost/internal/state"
)

// postgres_fdw opens sessions on other servers, and DISCARD ALL does not close them. This file keeps a connection's next client from
// inheriting these remote sessions.

// leftoverStateOfFDW returns the leftover state that a use of postgres_fdw causes. It is irremovable if the server is too old to disconnect
// its remote sessions.
func (l *Lease) leftoverStateOfFDW() serversession.Leftovers {
	if backend.MajorVersion(l.Backend.Login().Params["server_version"]) < state.MinVersionToDisconnectFDW {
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

// suspectFDWConnections assumes that the client has left remote sessions of postgres_fdw, if it could have opened any. It is for session
// mode, where Fencepost does not track which tables the client has used.
func (l *Lease) suspectFDWConnections() {
	login := l.Backend.Login()
	origin := &login.Origin
	switch {
	case l.BytesSent == 0 || !origin.HasFDW || origin.LacksUserMapping:
	case origin.CanDisconnectFDW, backend.MajorVersion(login.Params["server_version"]) >= state.MinVersionToDetectFDW:
		l.Leftovers.Leftovers |= serversession.FDWSessions
	default:
		l.Leftovers.Leftovers |= serversession.IrremovableState
	}
}

// mayHaveLoadedFDW reports whether the session may have used postgres_fdw, given the result of an inspection. A server that is too old to
// show that is assumed to have used it, but only if it can disconnect its remote sessions. Otherwise the guess would cost a new connection
// for each transaction.
func (l *Lease) mayHaveLoadedFDW(answer *state.InspectionResult) bool {
	login := l.Backend.Login()
	if login.Origin.CanDisconnectFDW && backend.MajorVersion(login.Params["server_version"]) < state.MinVersionToDetectFDW {
		return true
	}
	return answer.HasLoadedFDW
}
