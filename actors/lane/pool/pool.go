// Package pool decides, for one lane (a pool's part on one event loop), who gets which backend and when one is opened or
// closed. It is pure: events in, effects out; the lane actor executes the effects.
//
// A backend's record (Slot) goes through these states:
//
//	Dialling --Opened--> Idle --grant--> Leased --Checkin clean--> Idle
//	    |                                  |------Checkin dirty--> Cleaning --Cleaned--> Idle
//	    +--DialFailed--> gone              +------Checkin broken-> Closing
//	    +--Abort--> Closing
//	Arrived --> Idle                       Idle, Leased --Left--> gone
//	any state --Lost--> gone               Closing --Lost, DialFailed--> gone
//
// Invariants, checked by Check: a backend has one holder; idle + leased + cleaning + dialling + closing are all the slots
// there are and never more than the permits held; the queue is empty while a backend is idle and the pool is not paused; each
// Waiter gets exactly one Grant or Refuse unless it was abandoned; waiters are served in the order they came, but that up to
// MaxTimesOvertaken later ones may go first, whose Settings the backend has. An Order and extra backends (quickconns.go) are the exceptions.
package pool

import (
	"time"

	"fencepost/internal/cacheline"
	"fencepost/internal/monotime"
)

// Waiter is one checkout in the queue. Its memory belongs to the caller, who must not touch it between Checkout and the
// Grant, Refuse or Abandon that ends it.
type Waiter struct {
	Owner    any           // whatever the lane needs to answer
	Req      uint64        // the holder's request id
	Enqueued monotime.Time // when the client's message came
	Deadline monotime.Time // zero: none
	// Turn is its place in the order of the lane: a returning waiter stands before all with a higher one.
	Turn uint64
	// Prefers is the ID of the backend that it gets if that is idle; 0: none.
	Prefers uint64
	// Settings are those that it will give its backend.
	Settings SettingsKey
	// WantsSpared is explained in spared_backends.go.
	WantsSpared bool

	prev, next *Waiter
	queued     bool
	overtaken  uint8 // since its Checkout
}

// Queued reports whether the waiter is in a queue.
func (w *Waiter) Queued() bool { return w.queued }

// State of a Slot.
type State uint8

// The states of a slot.
const (
	Dialling State = iota + 1
	Idle
	Leased
	Cleaning
	Closing
)

var stateNames = [...]string{"gone", "dialling", "idle", "leased", "cleaning", "closing"}

func (s State) String() string { return stateNames[s] }

// Slot is the record of one backend. Its memory belongs to the caller; the fields are the machine's.
type Slot struct {
	Owner any    // whatever the lane needs to find the backend
	ID    uint64 // set by the lane, for Waiter.Prefers

	state     State
	opened    monotime.Time // login finished
	since     monotime.Time // entered the present state
	retire    Why           // to be closed instead of becoming idle again; 0: not
	lifeShare int64         // -100..100: where in the jitter of lifetime and idle timeout this backend stands
	index     int           // in Machine.slots
	settings  SettingsKey   // of its last waiter
	isExtra   bool
	isSpared  bool
}

// State of the backend.
func (s *Slot) State() State { return s.state }

// Since is when the backend entered its state.
func (s *Slot) Since() monotime.Time { return s.since }

// Retiring reports whether the backend will be closed instead of being granted again.
func (s *Slot) Retiring() bool { return s.retire != 0 }

// Config are the limits of a lane. Zero durations mean: no limit.
type Config struct {
	MinSize     int           // backends kept open
	IdleTimeout time.Duration // an idle backend above MinSize is closed after this (server_idle_timeout)
	Lifetime    time.Duration // a backend older than this is closed when idle (server_lifetime)
	RetryMax    time.Duration // upper bound of the back-off after failed connects (server_login_retry)
	Concurrency int           // connects under way at a time, at least 1 (connect_concurrency)
	RoundRobin  bool          // grant the backend idle longest instead of the one idle shortest
	PoolSize    int           // the whole pool's size: spreads lifetime closes
	NoHost      bool          // there is no server to connect to: waiters wait
	Sessions    bool          // a lease lasts as long as a session
}

// Condition of a backend at checkin.
type Condition uint8

// The conditions.
const (
	Clean  Condition = iota // at rest, nothing of the last holder on it
	Dirty                   // must be cleaned before it is granted again
	Broken                  // must be closed
)

// Elsewhere counts the backends that the same pool has on other event loops.
type Elsewhere struct {
	Size int // open or dialling: they count for Config.MinSize
	Open int // see Lasting: they may be handed over, so waiting is worthwhile although logins fail
}

// Machine is the state of one lane. Not safe for concurrent use.
type Machine struct {
	// Elsewhere is set by the caller before a step.
	Elsewhere Elsewhere

	// Order is nil unless the pool is congested.
	Order WaiterPicker

	retiring int // slots that are marked so
	extras   int // likewise

	loan internalLoan

	cfg     Config
	waiters list
	idle    []*Slot // oldest first
	slots   []*Slot
	counts  [Closing + 1]int
	permits int // held from the coordinator, slots included

	warm     int // backends wanted even without waiters
	paused   bool
	draining bool
	attempts attempts
	lastLife monotime.Time // last close for age
	seq      int64
	effects  []Effect

	// lacksSpared makes the pool open one more backend, until the next tick.
	lacksSpared bool
}

// New makes an empty lane.
func New(cfg Config) *Machine {
	if cfg.Concurrency < 1 {
		cfg.Concurrency = 1
	}
	return cacheline.NewPadded(Machine{cfg: cfg, idle: cacheline.NewAlignedSlice[*Slot](), effects: cacheline.NewAlignedSlice[Effect]()})
}

// Count is the number of backends in a state.
func (m *Machine) Count(s State) int { return m.counts[s] }

// Size is the number of backends, whatever their state.
func (m *Machine) Size() int { return len(m.slots) }

// Waiting is the number of waiters.
func (m *Machine) Waiting() int { return m.waiters.n }

// OldestWait is when the first waiter came; zero for an empty queue.
func (m *Machine) OldestWait() monotime.Time {
	if m.waiters.first == nil {
		return 0
	}
	return m.waiters.first.Enqueued
}

// LongestIdle returns the backend that GiveUp would close, or nil.
func (m *Machine) LongestIdle() *Slot {
	if len(m.idle) == 0 {
		return nil
	}
	return m.idle[0]
}

// Failing reports whether the last connect failed and none is open that will be granted again.
func (m *Machine) Failing() bool {
	return m.attempts.failures > 0 && m.Elsewhere.Open <= 0 && Lasting(m) == 0
}

// Lasting counts the open backends that will be granted again, to any waiter.
func Lasting(m *Machine) int {
	n := len(m.slots) - m.counts[Dialling] - m.counts[Closing]
	if m.retiring > 0 || m.extras > 0 {
		for _, s := range m.slots {
			isOpen := s.state != Dialling && s.state != Closing
			if isOpen && (s.retire != 0 || s.isExtra) {
				n--
			}
		}
	}
	return n
}

// Slots calls f for every backend.
func (m *Machine) Slots(f func(*Slot)) {
	for _, s := range m.slots {
		f(s)
	}
}

// Paused reports whether grants are held back.
func (m *Machine) Paused() bool { return m.paused }

// mine reports whether a slot belongs to this machine: after a restart of the lane answers for the slots of the machine
// before it may still come in.
func (m *Machine) mine(s *Slot) bool {
	return s != nil && s.state != 0 && s.index < len(m.slots) && m.slots[s.index] == s
}

// Waiters returns the queue in order; nil if it is empty.
func (m *Machine) Waiters() []*Waiter {
	var all []*Waiter
	for w := m.waiters.first; w != nil; w = w.next {
		all = append(all, w)
	}
	return all
}

// Withdraw takes those waiters out of the queue that pick chooses, and returns them in order. Nothing answers them: they
// go to another machine by Rejoin, or the caller answers.
func (m *Machine) Withdraw(pick func(*Waiter) bool) []*Waiter {
	var out []*Waiter
	for w := m.waiters.first; w != nil; {
		next := w.next
		if pick(w) {
			m.waiters.remove(w)
			out = append(out, w)
		}
		w = next
	}
	return out
}

// Shut takes every waiter out of the queue, for a lane that ends. The caller answers them.
func (m *Machine) Shut() []*Waiter {
	var all []*Waiter
	for m.waiters.n > 0 {
		all = append(all, m.waiters.pop())
	}
	return all
}

func (m *Machine) enter(s *Slot, st State, now monotime.Time) {
	m.counts[s.state]--
	m.counts[st]++
	s.state, s.since = st, now
}
