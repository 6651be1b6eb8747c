package frontend

import (
	"fencepost/actors/frontend/ending"
	"fencepost/actors/frontend/phase"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// A pause stops the lanes' grants, which does not stop a client that keeps its server connection between transactions. This file has
// what PAUSE and SWITCHOVER do with such a client. It is examined at each Vacate, and whenever it sends something, because a busy client
// may never be idle when a Vacate arrives.

// Urgency says what a Vacate may cost the clients.
type Urgency uint8

// Each urgency includes those before it.
const (
	// ListKeepers costs them nothing.
	ListKeepers Urgency = iota
	// MuteReceivers lets a client that only receives notifications or WAL keep its connection. It ends that session at its next request.
	// It takes the connection from a session that can be restored on another.
	MuteReceivers
	// EndSessions ends each other session between two transactions. It spares WAL streams, because commits may be waiting for them.
	EndSessions
)

// Keeper describes a client that keeps its server connection between transactions.
type Keeper struct {
	Application
	Client  uint64
	Backend uint64
	// Reason says why it keeps the connection.
	Reason string
	// IsMuted says that the client runs nothing, and cannot begin anything while the Vacate is in force.
	IsMuted bool
}

func (f *Frontend) verdictOfPause(urgency Urgency) ending.Verdict {
	switch urgency {
	case MuteReceivers:
		return f.verdict(ending.Pause)
	case EndSessions:
		return f.verdict(ending.ForcedPause)
	}
	return ending.Stay
}

func (f *Frontend) mustVacate(m *Vacate) bool {
	keepsConnection := f.lease != nil && f.session.KeepsConnection()
	return keepsConnection && m.Backends[f.lease.Backend.ID()] && m.IsInForce()
}

func (s *Sessions) vacate(m *Vacate) (keepers []Keeper) {
	s.orders.vacates[m.Subject] = m
	s.watchOrders()
	s.forEach(func(f *Frontend) {
		if !f.mustVacate(m) {
			return
		}
		verdict := f.verdictOfPause(m.Urgency)
		switch {
		case verdict == ending.Move && !f.lease.sequence.HasFreshValue():
			f.dropConnection()
		case verdict == ending.End:
			f.ending = pgerr.PlannedWork()
		case verdict == ending.CheckPins:
			f.checkPins() // The next Vacate knows whether it only listens.
		}
		f.endTurn()
		if f.lease != nil {
			keepers = append(keepers, Keeper{Application: f.application(), Client: f.ID, Backend: f.lease.Backend.ID(),
				Reason: f.whyItKeeps(), IsMuted: verdict == ending.Mute})
		}
	})
	return keepers
}

func (f *Frontend) whyItKeeps() string {
	switch {
	case f.Replicates():
		return "replication"
	case f.session.Pins != 0:
		return f.session.Pins.String()
	}
	return "session mode"
}

// vacatesBefore takes the bytes p of a client that must vacate. It reports false if they are to be served as usual.
func (f *Frontend) vacatesBefore(p []byte, urgency Urgency) bool {
	if cannotRunSQL := f.Route.Pool.Physical(); cannotRunSQL || f.phase != phase.Active {
		return false
	}
	isHarmless := p[0] == wire.MsgTerminate
	if f.lease.Server.OnlyStreams() {
		isHarmless = !hasRequest(p, f.scanner)
	}
	switch verdict := f.verdictOfPause(urgency); {
	case verdict == ending.Stay, verdict == ending.CheckPins, isHarmless:
		return false
	case verdict == ending.Move && f.lease.sequence.NeedsFreshValue(p): // The pause still waits for this connection.
		return false
	case verdict == ending.Move:
		f.Conn.Stash(p)
		f.dropConnection()
	case f.isIdle():
		f.ending = pgerr.PlannedWork()
		f.answerLateRequest(p)
	default: // For example, a logical replication client has ended its stream, and could run SQL now.
		f.fail(pgerr.PlannedWork())
	}
	return true
}

// hasRequest reports whether p has more than the feedback of a WAL stream and a goodbye. It takes a copy of the session's scanner.
func hasRequest(p []byte, scanner wire.Scanner) bool {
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
