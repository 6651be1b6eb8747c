package frontend

import (
	"fencepost/actors/frontend/endpolicy"
	"fencepost/actors/frontend/phase"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// A pause stops the lanes from granting connections, which does not stop a client that keeps its server connection between transactions.
// This file has what PAUSE and SWITCHOVER do with such a client. The client is examined at each Vacate message. It is also examined
// whenever it sends something, because a busy client may never be idle when a Vacate arrives.

// PinnedClientPauseAction says how far PAUSE or SWITCHOVER may go with clients that keep their server connection between transactions: from only listing
// them to ending their sessions. A Vacate message carries it.
type PinnedClientPauseAction uint8

// Each level includes the levels before it.
const (
	// ListPinnedClients only reports the clients.
	ListPinnedClients PinnedClientPauseAction = iota
	// SpareReceiveOnlyClients takes the connection from a session that can be restored on another connection. A client that only receives
	// notifications or WAL keeps its connection, but its session ends at its next request.
	SpareReceiveOnlyClients
	// EndPinnedSessions ends the remaining sessions between two transactions. It spares WAL streams, because commits may be waiting for
	// them.
	EndPinnedSessions
)

// PinnedClient describes a client that keeps its server connection between transactions.
type PinnedClient struct {
	Application
	Client  uint64
	Backend uint64
	// Reason says why the client keeps the connection.
	Reason string
	// IsReceiveOnly says that the client runs nothing, and cannot begin anything while the Vacate is in force.
	IsReceiveOnly bool
}

func (f *Frontend) pauseVerdict(urgency PinnedClientPauseAction) endpolicy.Verdict {
	switch urgency {
	case SpareReceiveOnlyClients:
		return f.endVerdict(endpolicy.Pause)
	case EndPinnedSessions:
		return f.endVerdict(endpolicy.ForcedPause)
	}
	return endpolicy.KeepSession
}

func (f *Frontend) blocksPause(m *Vacate) bool {
	keepsConnection := f.lease != nil && f.session.KeepsBackendBetweenTxns()
	return keepsConnection && m.Backends[f.lease.Backend.ID()] && m.IsInForce()
}

// applyPause applies a PAUSE or SWITCHOVER to the event loop's clients that keep one of the server connections in m between transactions.
// It returns the clients that still hold such a connection afterwards.
func (s *Sessions) applyPause(m *Vacate) (pinned []PinnedClient) {
	s.orders.pauses[m.Subject] = m
	s.onOrdersChanged()
	s.forEach(func(f *Frontend) {
		if !f.blocksPause(m) {
			return
		}
		verdict := f.pauseVerdict(m.Urgency)
		switch {
		case verdict == endpolicy.ReleaseBackend && !f.lease.sequenceHold.HasRecentNextval():
			f.discardBackend()
		case verdict == endpolicy.EndSession:
			f.ending = pgerr.PlannedWork()
		case verdict == endpolicy.CheckPins:
			f.checkPins() // The result shows the next Vacate whether the client only listens.
		}
		f.endTurn()
		if f.lease != nil {
			pinned = append(pinned, PinnedClient{Application: f.application(), Client: f.ID, Backend: f.lease.Backend.ID(),
				Reason: f.pinReason(), IsReceiveOnly: verdict == endpolicy.ReceiveOnly})
		}
	})
	return pinned
}

func (f *Frontend) pinReason() string {
	switch {
	case f.IsReplication():
		return "replication"
	case f.session.Pins != 0:
		return f.session.Pins.String()
	}
	return "session mode"
}

// tryInterceptForPause handles the bytes p of a client whose server connection blocks a pause. It returns false if the bytes are to be
// served as usual.
func (f *Frontend) tryInterceptForPause(p []byte, urgency PinnedClientPauseAction) bool {
	if cannotRunSQL := f.Route.Pool.Physical(); cannotRunSQL || f.phase != phase.Active {
		return false
	}
	isHarmless := p[0] == wire.MsgTerminate
	if f.lease.Server.OnlyStreamsReplication() {
		isHarmless = !hasNonStreamMessage(p, f.scanner)
	}
	switch verdict := f.pauseVerdict(urgency); {
	case verdict == endpolicy.KeepSession, verdict == endpolicy.CheckPins, isHarmless:
		return false
	case verdict == endpolicy.ReleaseBackend && f.lease.sequenceHold.RequestNeedsRecentNextval(p): // The pause still waits for this connection.
		return false
	case verdict == endpolicy.ReleaseBackend:
		f.Conn.Stash(p)
		f.discardBackend()
	case f.isIdle():
		f.ending = pgerr.PlannedWork()
		f.rejectLateRequest(p)
	default: // For example, a logical replication client has ended its stream, and could run SQL now.
		f.fail(pgerr.PlannedWork())
	}
	return true
}

// hasNonStreamMessage reports whether p has any message other than the feedback of a WAL stream (CopyData, CopyDone) or Terminate. scanner
// is a copy, so the session's scanner does not advance.
func hasNonStreamMessage(p []byte, scanner wire.Scanner) bool {
	for len(p) > 0 {
		isHarmless := p[0] == wire.MsgCopyData || p[0] == wire.MsgCopyDone || p[0] == wire.MsgTerminate
		if scanner.AtBoundary() && !isHarmless {
			return true
		}
		_, n, err := scanner.Next(p)
		if err != nil {
			return true
		}
		p = p[n:]
	}
	return false
}
