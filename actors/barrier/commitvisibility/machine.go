package commitvisibility

import (
	"maps"
	"slices"
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
)

const (
	// The primary is queried again after a quarter of the time that an answer has waited, within these limits.
	minPollInterval = time.Millisecond
	maxPollInterval = 50 * time.Millisecond
	// failurePause is how long a server is not queried after a query has failed.
	failurePause = 100 * time.Millisecond
)

// Machine decides, for one shard, when a standby's answer to a read is confirmed. An answer is confirmed once every commit that the read
// can have seen is also visible on the primary. The zero value confirms nothing before it has a view. It is not safe for concurrent use.
type Machine struct {
	epoch    uint64
	primary  primaryState
	standbys []*standbyState
	waiters  []*HeldAnswer
	// overdueXID is a transaction that is still invisible on the primary, and for which an answer has already timed out. It is 0 if there
	// is none.
	overdueXID uint64

	due     time.Time
	effects []Effect
}

type primaryState struct {
	host string
	// snapshot is the primary's latest snapshot. Its age does not matter for safety, because a commit that is visible stays visible.
	snapshot  role.Snapshot
	isAsked   bool
	askedAt   time.Time
	notBefore time.Time
}

// NextTick returns when the machine needs its next Tick, or the zero time if it needs none.
func (m *Machine) NextTick() time.Time { return m.due }

// HoldsNoAnswers reports whether no standby's answer to a read is being held back for confirmation.
func (m *Machine) HoldsNoAnswers() bool { return len(m.waiters) == 0 }

// WhyAvoidStandby returns a reason if a new read should not go to the standby host, and 0 otherwise. A standby's answer is held until the
// primary shows all commits that the read can have seen. So a standby is avoided if that would probably take too long.
func (m *Machine) WhyAvoidStandby(now time.Time, host string) reads.ServedByPrimaryReason {
	if m.overdueXID != 0 {
		return reads.CommitHiddenOnPrimary
	}
	s := m.standby(host)
	if s != nil && now.Before(s.avoidUntil) {
		return s.avoidReason
	}
	return 0
}

// Step feeds one event to the machine, and returns the effects to carry out, in order. The slice is valid until the next Step.
func (m *Machine) Step(now time.Time, ev *Event) []Effect {
	m.effects = m.effects[:0]
	switch ev.Kind {
	case Tick:
	case AnswerHeld:
		m.onAnswerHeld(now, ev.Waiter)
	case ViewChanged:
		for _, w := range m.waiters {
			m.release(w, reads.NoPrimary)
		}
		*m = Machine{epoch: ev.Epoch, primary: primaryState{host: ev.Host}, effects: m.effects}
	case PrimaryAnswered:
		m.primary.isAsked = false
		m.onPrimarySnapshot(ev.Snapshot)
	case UnrequestedSnapshot:
		m.onPrimarySnapshot(ev.Snapshot)
	case StandbyAnswered:
		m.onStandbyAnswer(ev)
	case ConnFailed:
		m.onConnFailed(now, ev.Host)
	}
	m.due = time.Time{}
	m.expireWaiters(now)
	m.askStandbys(now)
	m.askPrimary(now)
	return m.effects
}

// standby returns the state of a standby. It returns nil if, under the current view, none of its answers to reads has been held back for
// confirmation.
func (m *Machine) standby(host string) *standbyState {
	for _, s := range m.standbys {
		if s.host == host {
			return s
		}
	}
	return nil
}

func (m *Machine) release(w *HeldAnswer, why reads.ServedByPrimaryReason) {
	m.effects = append(m.effects, Effect{Kind: ReleaseAnswer, Waiter: w, FailureReason: why})
}

// isDueOrSchedule reports whether the given time has come. If it has not, it schedules a Tick for that time.
func (m *Machine) isDueOrSchedule(now, at time.Time) bool {
	if !now.Before(at) {
		return true
	}
	if m.due.IsZero() || at.Before(m.due) {
		m.due = at
	}
	return false
}

func (m *Machine) onAnswerHeld(now time.Time, w *HeldAnswer) {
	// A new primary reuses the IDs of lost transactions, so its snapshots prove nothing about this read.
	if m.primary.host == "" || w.Epoch != m.epoch {
		m.release(w, reads.NoPrimary)
		return
	}
	if m.standby(w.Host) == nil {
		m.standbys = append(m.standbys, &standbyState{host: w.Host, transactions: map[uint64]xidStatus{}})
	}
	w.arrivedAt = now
	w.firstCheck = m.standby(w.Host).checkCount + 1
	w.needsStandbyCheck = true
	w.hasPrimarySnapshot = false
	m.waiters = append(m.waiters, w)
}

func (m *Machine) onPrimarySnapshot(snapshot role.Snapshot) {
	m.primary.snapshot.Xmax = snapshot.Xmax
	m.primary.snapshot.Running = append(m.primary.snapshot.Running[:0], snapshot.Running...)
	if snapshot.HasEnded(m.overdueXID) {
		m.overdueXID = 0
	}
	for _, s := range m.standbys {
		maps.DeleteFunc(s.transactions, func(id uint64, _ xidStatus) bool { return snapshot.HasEnded(id) })
	}
	m.waiters = slices.DeleteFunc(m.waiters, func(w *HeldAnswer) bool {
		w.hasPrimarySnapshot = true
		return m.releaseIfVisible(w)
	})
}

func (m *Machine) onStandbyAnswer(ev *Event) {
	s := m.standby(ev.Host)
	if s == nil || !s.isAsked {
		return // an unrequested answer proves nothing
	}
	s.recordAnswer(ev.Snapshot)
	m.waiters = slices.DeleteFunc(m.waiters, func(w *HeldAnswer) bool {
		if w.Host != ev.Host || s.checkCount < w.firstCheck {
			return false
		}
		if !w.ServerStartedAt.Equal(ev.ServerStartedAt) { // this is not the server that has run the read
			m.release(w, reads.StandbyConnectionLost)
			return true
		}
		if w.xidBound == 0 {
			w.xidBound = ev.Snapshot.Xmax
		}
		return m.releaseIfVisible(w)
	})
}

// releaseIfVisible releases w if every commit that its read can have seen is visible on the primary, and reports whether it has released w.
// Otherwise it records in w what the answer still waits for.
func (m *Machine) releaseIfVisible(w *HeldAnswer) bool {
	if w.xidBound == 0 {
		return false
	}
	s := m.standby(w.Host)
	w.invisibleXID = 0
	w.needsStandbyCheck = false
	if m.primary.snapshot.Xmax < w.xidBound { // a snapshot does not list the running transactions above its xmax
		w.invisibleXID = w.xidBound - 1
	}
	for _, id := range m.primary.snapshot.Running {
		known := s.transactions[id]
		switch {
		case id >= w.xidBound, known.openAtCheck >= w.firstCheck:
		case known.hasCommitted:
			w.invisibleXID = id
		default:
			w.needsStandbyCheck = true
		}
	}
	if w.invisibleXID != 0 || w.needsStandbyCheck {
		return false
	}
	s.resetAvoidance()
	m.release(w, 0)
	return true
}

func (m *Machine) onConnFailed(now time.Time, host string) {
	s := m.standby(host)
	isPrimary := host == m.primary.host
	switch {
	case isPrimary:
		m.primary = primaryState{host: host, notBefore: now.Add(failurePause)}
	case s != nil:
		s.isAsked = false
		s.notBefore = now.Add(failurePause)
	}
	m.waiters = slices.DeleteFunc(m.waiters, func(w *HeldAnswer) bool {
		isConcerned := isPrimary || w.Host == host
		if w.WaitsThroughFailures || !isConcerned {
			return false
		}
		m.releaseUnconfirmed(now, w, reads.NoWALPosition)
		return true
	})
}

func (m *Machine) expireWaiters(now time.Time) {
	m.waiters = slices.DeleteFunc(m.waiters, func(w *HeldAnswer) bool {
		if !m.isDueOrSchedule(now, w.arrivedAt.Add(w.MaxWait)) {
			return false
		}
		why := reads.BarrierUnanswered
		if w.invisibleXID != 0 && w.hasPrimarySnapshot {
			why = reads.CommitHiddenOnPrimary
			m.overdueXID = w.invisibleXID
		}
		m.releaseUnconfirmed(now, w, why)
		return true
	})
}

func (m *Machine) releaseUnconfirmed(now time.Time, w *HeldAnswer, why reads.ServedByPrimaryReason) {
	m.standby(w.Host).noteUnconfirmed(now, w.arrivedAt, why)
	m.release(w, why)
}

func (m *Machine) askStandbys(now time.Time) {
	for _, w := range m.waiters {
		s := m.standby(w.Host)
		if w.needsStandbyCheck && !s.isAsked && m.isDueOrSchedule(now, s.notBefore) {
			s.beginCheck(m.primary.snapshot.Running)
			m.effects = append(m.effects, Effect{Kind: AskStandby, Host: w.Host, Snapshot: m.primary.snapshot})
		}
	}
}

// askPrimary requests the primary's snapshot if a standby's answer is held back until a commit is visible on the primary. If only one
// answer is held, the first request for it is sent at once. All other requests follow a pause. During the pause more answers accumulate,
// and the barrier's queries for the WAL position, which it sends for new reads, may bring a snapshot anyway.
func (m *Machine) askPrimary(now time.Time) {
	p := &m.primary
	if p.isAsked {
		return
	}
	isDue := slices.ContainsFunc(m.waiters, func(w *HeldAnswer) bool {
		pause := min(max(p.askedAt.Sub(w.arrivedAt)/4, minPollInterval), maxPollInterval)
		if len(m.waiters) == 1 && !w.hasAskedPrimary {
			pause = 0
		}
		return w.invisibleXID != 0 && m.isDueOrSchedule(now, p.notBefore) && m.isDueOrSchedule(now, p.askedAt.Add(pause))
	})
	if !isDue {
		return
	}
	for _, w := range m.waiters {
		w.hasAskedPrimary = w.invisibleXID != 0
	}
	p.isAsked = true
	p.askedAt = now
	m.effects = append(m.effects, Effect{Kind: AskPrimary, Host: p.host})
}
