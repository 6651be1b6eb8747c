package frontend

import (
	"cmp"
	"time"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
)

// This file has what sessions do while their process stops (docs/dev/decisions/0097-leaving.md). While it lingers, a session ends only in
// answer to a ping, because a pool hides that failure from its application. When it drains, each session ends between two transactions.

// departure is what the sessions of a loop know of the end of their process.
type departure struct {
	// pings is set from Linger on.
	pings *PingRefusals
	// shutdown is Frontend.ending of each session that a Drain has reached after its login.
	shutdown         *pgerr.Error
	keepsLockHolders bool
	// ended counts those sessions when they are told.
	ended map[Application]int
}

// minPooledAge spares a health check that connects, runs SELECT 1 and leaves. No pool would hide its failure.
const minPooledAge = time.Second

// interceptsPing takes the client's bytes p during a linger. It reports false if they are to be served as usual.
func (f *Frontend) interceptsPing(p []byte, refusals *PingRefusals, refusal func() *pgerr.Error) bool {
	mayBePooled := f.isIdle() && f.listening == nil && f.Now().Sub(f.connected) >= minPooledAge
	if !mayBePooled || f.endsPipeline(p) || !f.Reader.IsPing(p, f.preparedText) {
		return false
	}
	pool := clientPool{Application: f.application(), from: f.Conn.RemoteAddr().Addr()}
	idle := f.Now().Sub(max(f.requested, f.connected))
	switch {
	case refusals.letsPass(pool, f.Now(), idle):
		return false
	case f.mustCheckPins():
		f.Conn.Stash(p) // It comes here again after the check.
		f.checkPins()
	case f.possiblePins() != 0:
		return false
	default:
		refusals.noteRefusal(pool, f.Now(), idle)
		f.fail(refusal())
	}
	return true
}

func (s *Sessions) drain(m *Drain) {
	if m.AtOnce {
		for _, c := range s.consoles {
			c.Fail(pgerr.Shutdown())
		}
	}
	s.departure.keepsLockHolders = m.KeepLockHolders
	s.forEach(func(f *Frontend) {
		switch {
		case f.startup != nil:
			f.drain(pgerr.ShutdownLogin(), m.AtOnce)
		case m.KeepSessions && f.hasServerInSessionMode():
		default: // An earlier reason to end stays, because it does not wait for advisory locks.
			f.drain(cmp.Or(f.ending, s.departure.shutdown), m.AtOnce)
		}
	})
}

// isDrained reports whether the session has to end only because its process does.
func (f *Frontend) isDrained() bool { return f.ending == f.sessions.departure.shutdown }

// mayStayForLocks reports whether advisory locks would keep a session from its end. Their holder is at work, even outside a transaction.
func (f *Frontend) mayStayForLocks() bool {
	return f.isDrained() && f.sessions.departure.keepsLockHolders && f.isIdle()
}

func (f *Frontend) staysForLocks() bool {
	return f.mayStayForLocks() && f.possiblePins()&(state.Locks|state.Unknown) != 0
}

// possiblePins is the state that an idle client would lose with its server connection.
func (f *Frontend) possiblePins() state.Pins {
	if inspectionIsPutOff := f.lease != nil && f.session.Changes != nil; inspectionIsPutOff {
		return state.Unknown
	}
	if f.hasServerInSessionMode() {
		return f.lease.checkedPins
	}
	return f.session.Pins
}

// mustCheckPins is true for an idle client in session mode, whose state is not followed, until checkPins has run. A replication
// connection does not take that query.
func (f *Frontend) mustCheckPins() bool {
	return f.hasServerInSessionMode() && !f.lease.pinsAreChecked && !f.Replicates()
}

func (f *Frontend) hasServerInSessionMode() bool { return f.Mode == shared.Session && f.lease != nil }

func (f *Frontend) application() Application {
	return Application{Name: f.applicationName(), User: f.User, Database: f.Database}
}
