package visible

import (
	"maps"
	"slices"
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
)

const (
	// The primary is queried again after a quarter of the time that an answer has waited, within these limits.
	shortPause = time.Millisecond
	longPause  = 50 * time.Millisecond
	// failurePause is how long a server is left alone after a query has failed.
	failurePause = 100 * time.Millisecond
)

// Machine serves one shard. The zero value confirms nothing before it has a view. It is not safe for concurrent use.
type Machine struct {
	epoch    uint64
	primary  primary
	standbys []*standby
	waiters  []*Waiter
	// overdue is a hidden transaction for which an answer has waited in vain, or 0.
	overdue uint64

	due     time.Time
	effects []Effect
}

type primary struct {
	host string
	// snapshot is the last one. Its age does not matter for safety, because a commit that is visible stays so.
	snapshot  role.Snapshot
	isAsked   bool
	asked     time.Time
	notBefore time.Time
}

// Due is when the machine needs a Tick. It is zero if it needs none.
func (m *Machine) Due() time.Time { return m.due }

// IsIdle reports whether no answer waits.
func (m *Machine) IsIdle() bool { return len(m.waiters) == 0 }

// Against says why a new read should not go to a standby: its answer would probably wait in vain. It is 0 if the read may go.
func (m *Machine) Against(now time.Time, host string) reads.Reason {
	if m.overdue != 0 {
		return reads.Hidden
	}
	s := m.standby(host)
	if s != nil && now.Before(s.avoidUntil) {
		return s.whyMissed
	}
	return 0
}

// Step feeds one event to the machine and returns what is to be done, in order. The slice is valid until the next Step.
func (m *Machine) Step(now time.Time, ev *Event) []Effect {
	m.effects = m.effects[:0]
	switch ev.Kind {
	case Tick:
	case Arrived:
		m.arrived(now, ev.Waiter)
	case Viewed:
		for _, w := range m.waiters {
			m.release(w, reads.NoPrimary)
		}
		*m = Machine{epoch: ev.Epoch, primary: primary{host: ev.Host}, effects: m.effects}
	case Shown:
		m.primary.isAsked = false
		m.shown(ev.Snapshot)
	case Overheard:
		m.shown(ev.Snapshot)
	case Checked:
		m.checked(ev)
	case Failed:
		m.failed(now, ev.Host)
	}
	m.due = time.Time{}
	m.expire(now)
	m.askStandbys(now)
	m.askPrimary(now)
	return m.effects
}

// standby returns nil for a host from which no answer has arrived.
func (m *Machine) standby(host string) *standby {
	for _, s := range m.standbys {
		if s.host == host {
			return s
		}
	}
	return nil
}

func (m *Machine) release(w *Waiter, why reads.Reason) {
	m.effects = append(m.effects, Effect{Kind: Release, Waiter: w, Why: why})
}

// hasCome reports whether it is that time. If not, it asks for a Tick then.
func (m *Machine) hasCome(now, at time.Time) bool {
	if !now.Before(at) {
		return true
	}
	if m.due.IsZero() || at.Before(m.due) {
		m.due = at
	}
	return false
}

func (m *Machine) arrived(now time.Time, w *Waiter) {
	// Another primary gives out the IDs of lost transactions again, so its snapshots prove nothing about this read.
	if m.primary.host == "" || w.Epoch != m.epoch {
		m.release(w, reads.NoPrimary)
		return
	}
	if m.standby(w.Host) == nil {
		m.standbys = append(m.standbys, &standby{host: w.Host, transactions: map[uint64]transaction{}})
	}
	w.arrived = now
	w.firstCheck = m.standby(w.Host).checks + 1
	w.needsCheck = true
	w.hasHeardPrimary = false
	m.waiters = append(m.waiters, w)
}

func (m *Machine) shown(snapshot role.Snapshot) {
	m.primary.snapshot.Xmax = snapshot.Xmax
	m.primary.snapshot.Running = append(m.primary.snapshot.Running[:0], snapshot.Running...)
	if snapshot.Shows(m.overdue) {
		m.overdue = 0
	}
	for _, s := range m.standbys {
		maps.DeleteFunc(s.transactions, func(id uint64, _ transaction) bool { return snapshot.Shows(id) })
	}
	m.waiters = slices.DeleteFunc(m.waiters, func(w *Waiter) bool {
		w.hasHeardPrimary = true
		return m.confirm(w)
	})
}

func (m *Machine) checked(ev *Event) {
	s := m.standby(ev.Host)
	if s == nil || !s.isAsked {
		return // an answer to no query proves nothing
	}
	s.answered(ev.Snapshot)
	m.waiters = slices.DeleteFunc(m.waiters, func(w *Waiter) bool {
		if w.Host != ev.Host || s.checks < w.firstCheck {
			return false
		}
		if !w.Started.Equal(ev.Started) { // this is not the server that has run the read
			m.release(w, reads.Lost)
			return true
		}
		if w.bound == 0 {
			w.bound = ev.Snapshot.Xmax
		}
		return m.confirm(w)
	})
}

// confirm releases w if the primary shows all that it can have seen, and reports whether it has. Otherwise it notes what w waits for.
func (m *Machine) confirm(w *Waiter) bool {
	if w.bound == 0 {
		return false
	}
	s := m.standby(w.Host)
	w.hidden = 0
	w.needsCheck = false
	if m.primary.snapshot.Xmax < w.bound { // a snapshot does not list the running transactions above its xmax
		w.hidden = w.bound - 1
	}
	for _, id := range m.primary.snapshot.Running {
		known := s.transactions[id]
		switch {
		case id >= w.bound, known.openAtCheck >= w.firstCheck:
		case known.hasCommitted:
			w.hidden = id
		default:
			w.needsCheck = true
		}
	}
	if w.hidden != 0 || w.needsCheck {
		return false
	}
	s.confirmed()
	m.release(w, 0)
	return true
}

func (m *Machine) failed(now time.Time, host string) {
	s := m.standby(host)
	isPrimary := host == m.primary.host
	switch {
	case isPrimary:
		m.primary = primary{host: host, notBefore: now.Add(failurePause)}
	case s != nil:
		s.isAsked = false
		s.notBefore = now.Add(failurePause)
	}
	m.waiters = slices.DeleteFunc(m.waiters, func(w *Waiter) bool {
		isConcerned := isPrimary || w.Host == host
		if w.IsPatient || !isConcerned {
			return false
		}
		m.miss(now, w, reads.NoPosition)
		return true
	})
}

func (m *Machine) expire(now time.Time) {
	m.waiters = slices.DeleteFunc(m.waiters, func(w *Waiter) bool {
		if !m.hasCome(now, w.arrived.Add(w.Wait)) {
			return false
		}
		why := reads.NoAnswer
		if w.hidden != 0 && w.hasHeardPrimary {
			why = reads.Hidden
			m.overdue = w.hidden
		}
		m.miss(now, w, why)
		return true
	})
}

func (m *Machine) miss(now time.Time, w *Waiter, why reads.Reason) {
	m.standby(w.Host).missed(now, w.arrived, why)
	m.release(w, why)
}

func (m *Machine) askStandbys(now time.Time) {
	for _, w := range m.waiters {
		s := m.standby(w.Host)
		if w.needsCheck && !s.isAsked && m.hasCome(now, s.notBefore) {
			s.ask(m.primary.snapshot.Running)
			m.effects = append(m.effects, Effect{Kind: AskStandby, Host: w.Host, Snapshot: m.primary.snapshot})
		}
	}
}

// askPrimary requests a snapshot if an answer waits for one. The first request for a lone answer leaves at once. All others keep
// a pause, in which more answers gather, and in which the barrier's queries for new reads may bring the snapshot anyway.
func (m *Machine) askPrimary(now time.Time) {
	p := &m.primary
	if p.isAsked {
		return
	}
	isDue := slices.ContainsFunc(m.waiters, func(w *Waiter) bool {
		pause := min(max(p.asked.Sub(w.arrived)/4, shortPause), longPause)
		if len(m.waiters) == 1 && !w.hasAskedPrimary {
			pause = 0
		}
		return w.hidden != 0 && m.hasCome(now, p.notBefore) && m.hasCome(now, p.asked.Add(pause))
	})
	if !isDue {
		return
	}
	for _, w := range m.waiters {
		w.hasAskedPrimary = w.hidden != 0
	}
	p.isAsked = true
	p.asked = now
	m.effects = append(m.effects, Effect{Kind: AskPrimary, Host: p.host})
}
