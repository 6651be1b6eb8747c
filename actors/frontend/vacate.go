package frontend

import (
	"fencepost/actors/frontend/phase"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A pause stops the lanes' grants, which does not stop a client that keeps its server connection between transactions. This file decides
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

// treatment is what a Vacate does with one session at one moment.
type treatment uint8

const (
	awaitSession treatment = iota
	moveSession
	muteSession
	endSession
)

func (f *Frontend) treatment(urgency Urgency) treatment {
	// Unlike isIdle, this stays true while a notification is arriving. So only the client's own bytes could end its muting.
	runsNothing := f.phase == phase.Active && f.lease.Server.Idle() && f.scanner.AtBoundary()
	switch {
	case urgency == ListKeepers:
		return awaitSession
	case f.canBeRestored():
		return moveSession
	case f.Route.Pool.Physical(), f.lease.Server.OnlyStreams():
		return muteSession
	case !runsNothing, f.loss.resolves():
		return awaitSession
	case urgency == EndSessions:
		return endSession
	case f.Replicates(), f.onlyListens():
		return muteSession
	}
	return awaitSession
}

// canBeRestored reports whether the session would lose only the values of currval() and lastval() with its connection now.
func (f *Frontend) canBeRestored() bool {
	if !f.canMoveNow() || f.loss != nil || f.lease.AwaitsBindOfLongUnnamed() {
		return false
	}
	facts, _ := f.factsOfLoss()
	return replay.Decide(facts).Action == replay.Move
}

// onlyListens reports whether an idle client in session mode has channels, and nothing else that would pin it.
func (f *Frontend) onlyListens() bool {
	return !f.mustCheckPins() && f.possiblePins() == state.Channels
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
		treatment := f.treatment(m.Urgency)
		switch {
		case treatment == moveSession && !f.lease.sequence.HasFreshValue():
			f.dropConnection()
		case treatment == endSession:
			f.ending = pgerr.PlannedWork()
		case m.Urgency == MuteReceivers && f.isIdle() && f.mustCheckPins():
			f.checkPins() // The next Vacate knows whether it only listens.
		}
		f.endTurn()
		if f.lease != nil {
			keepers = append(keepers, Keeper{Application: f.application(), Client: f.ID, Backend: f.lease.Backend.ID(),
				Reason: f.whyItKeeps(), IsMuted: treatment == muteSession})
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
	switch treatment := f.treatment(urgency); {
	case treatment == awaitSession, isHarmless:
		return false
	case treatment == moveSession && f.lease.sequence.NeedsFreshValue(p): // The pause still waits for this connection.
		return false
	case treatment == moveSession:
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
