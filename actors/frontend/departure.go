package frontend

import (
	"cmp"
	"sync/atomic"
	"time"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/mono"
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

// PingRefusals spreads the refusals of pings over time, for all loops. A pool that meets a failed check tries its next connection at
// once, and some pools sleep for seconds if that fails too.
type PingRefusals struct {
	gap  time.Duration
	next atomic.Int64 // a mono.Time
}

// maxRefusalGap is ample time for a pool to check its next connection.
const maxRefusalGap = 250 * time.Millisecond

// NewPingRefusals paces them so that all clients can have left after a third of the linger.
func NewPingRefusals(linger time.Duration, clients int64) *PingRefusals {
	return &PingRefusals{gap: min(maxRefusalGap, linger/3/time.Duration(max(clients, 1)))}
}

func (r *PingRefusals) isDue(now mono.Time) bool { return int64(now) >= r.next.Load() }

// take reports whether a ping may be refused now, and if so puts off the next refusal.
func (r *PingRefusals) take(now mono.Time) bool {
	next := r.next.Load()
	return int64(now) >= next && r.next.CompareAndSwap(next, int64(now.Add(r.gap)))
}

// interceptsPing takes the client's bytes p while the process lingers. It reports false if they are to be served as usual.
func (f *Frontend) interceptsPing(p []byte) bool {
	refusals := f.sessions.departure.pings
	mayBeRefused := refusals.isDue(f.Now()) && f.isIdle() && f.listening == nil
	if !mayBeRefused || !f.Reader.IsPing(p, f.preparedText) {
		return false
	}
	if f.mustCheckPins() {
		f.Conn.Stash(p) // It comes here again after the check.
		f.checkPins()
		return true
	}
	if f.possiblePins() != 0 || !refusals.take(f.Now()) {
		return false
	}
	f.fail(pgerr.Shutdown())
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
		case m.KeepSessions && f.Mode == shared.Session && f.lease != nil:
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
	return f.session.Pins
}

// mustCheckPins is true for an idle client in session mode, whose state is not followed, until checkPins has run. A replication
// connection does not take that query.
func (f *Frontend) mustCheckPins() bool {
	return f.Mode == shared.Session && f.lease != nil && !f.lease.pinsAreChecked && !f.Replicates()
}

func (f *Frontend) countDrained() {
	f.sessions.departure.ended[Application{Name: f.applicationName(), User: f.User, Database: f.Database}]++
}
