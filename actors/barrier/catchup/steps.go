package catchup

import (
	"slices"
	"time"

	"fencepost/internal/reads"
)

// These follow each event, in this order.

// pass releases the reads that a standby has caught up with.
func (m *Machine) pass(now time.Time) {
	if len(m.placed) == 0 {
		return
	}
	for i := range m.standbys {
		if s := &m.standbys[i]; m.counts(now, s) && s.hasAll(&m.position) {
			m.position.End = min(m.position.End, s.last.Replayed)
		}
	}
	n, kept := 0, 0
	for ; n < len(m.placed); n++ {
		r := &m.placed[n]
		r.end = min(r.end, m.position.End) // a later position has all commits of an earlier one
		if !m.anyMayServe(now, r) {
			break
		}
		if until := r.placed.Add(peerPatience); now.Before(until) && until.Before(r.deadline()) && m.awaitsPeer(r) {
			m.due = earlier(m.due, until)
			break
		}
		if m.awaitsOwnStandby(now, r) {
			m.placed[kept] = *r
			kept++
			continue
		}
		m.grant(now, r)
	}
	m.placed = slices.Delete(m.placed, kept, n)
}

// awaitsOwnStandby reports whether a read needs one certain standby, and that may still catch up in time.
func (m *Machine) awaitsOwnStandby(now time.Time, r *read) bool {
	if r.waiter == nil || !now.Before(r.deadline()) {
		return false
	}
	s := m.standby(r.waiter.Host)
	if s == nil || !s.follows(&m.view) {
		return false
	}
	return !m.mayServe(now, s, r)
}

func (m *Machine) mayServe(now time.Time, s *standby, r *read) bool {
	return m.counts(now, s) && m.hasReached(s, r.end, r.xmax)
}

func (m *Machine) anyMayServe(now time.Time, r *read) bool {
	for i := range m.standbys {
		if m.mayServe(now, &m.standbys[i], r) {
			return true
		}
	}
	return false
}

// awaitsPeer reports whether a standby that lacks a read's position is being asked for the first time.
func (m *Machine) awaitsPeer(r *read) bool {
	for i := range m.standbys {
		if s := &m.standbys[i]; s.tries == 1 && !s.asking.IsZero() && s.follows(&m.view) && s.last.Replayed < r.end {
			return true
		}
	}
	return false
}

func (m *Machine) grant(now time.Time, r *read) {
	if now.Sub(r.arrived) < m.missedWait {
		m.missed, m.missedWait, m.hopeless, m.probePause = time.Time{}, 0, 0, 0
	}
	if w := r.waiter; w != nil {
		w.Clearance = Clearance{Primary: m.view.Primary, Epoch: m.view.Epoch, Asked: r.asked, End: r.end, Standbys: w.Clearance.Standbys[:0]}
		w.Clearance.RepeatableRead = m.position.RepeatableRead
		for i := range m.standbys {
			if s := &m.standbys[i]; m.mayServe(now, s, r) {
				w.Clearance.Standbys = append(w.Clearance.Standbys, Standby{s.host, s.server, s.asked})
			}
		}
	}
	m.release(r, 0)
}

// expire sends the reads to the primary whose wait is over.
func (m *Machine) expire(now time.Time) {
	if len(m.placed)+len(m.asked)+len(m.unasked) == 0 {
		m.expiry = time.Time{}
	}
	if m.expiry.IsZero() || now.Before(m.expiry) {
		m.due = earlier(m.due, m.expiry)
		return
	}
	m.expiry = time.Time{}
	for _, list := range [...]*[]read{&m.placed, &m.asked, &m.unasked} {
		*list = slices.DeleteFunc(*list, func(r read) bool {
			if now.Before(r.deadline()) {
				m.expiry = earlier(m.expiry, r.deadline())
				return false
			}
			m.miss(now, &r)
			return true
		})
	}
	m.due = earlier(m.due, m.expiry)
}

func (m *Machine) miss(now time.Time, r *read) {
	why := reads.NoAnswer
	for i := range m.standbys {
		switch s := &m.standbys[i]; {
		case r.placed.IsZero():
		case s.server == nil:
			if s.asking.IsZero() && why == reads.NoAnswer { // it could not be asked
				why = reads.NoPosition
			}
		case s.follows(&m.view):
			why = reads.Behind
		case why != reads.Behind:
			why = reads.Timeline
		}
	}
	switch {
	case r.wait > m.missedWait:
		m.missed, m.missedWait = now, r.wait
	case !r.arrived.Before(m.missed): // those that waited together may have met one pause of this process
		if m.hopeless, m.despair = max(m.hopeless, r.wait), why; why == reads.Behind {
			m.despair = reads.Stalled
		}
	}
	m.release(r, why)
}

// probe places a read of the machine's own while others do not wait.
func (m *Machine) probe(now time.Time) {
	switch {
	case m.hopeless == 0 || m.probing || m.against() != 0:
	case m.probeAt.IsZero():
		m.probePause = min(max(2*m.probePause, firstProbe), lastProbe)
		m.probeAt = now.Add(m.probePause)
		fallthrough
	case now.Before(m.probeAt):
		m.due = earlier(m.due, m.probeAt)
	default:
		m.probing, m.probeAt, m.beside = true, time.Time{}, 0
		m.add(read{wait: m.hopeless, arrived: now})
		m.due = earlier(m.due, m.expiry)
	}
}

// askPrimary reports whether it has asked: for the reads that have gathered, or to check the answer of a standby.
func (m *Machine) askPrimary(now time.Time) bool {
	if m.asking {
		return false
	}
	vouches := len(m.placed) > 0 && slices.ContainsFunc(m.standbys, func(s standby) bool { return m.needsPrimary(now, &s) })
	switch {
	case vouches:
	case len(m.unasked) == 0:
		return false
	case m.beside >= minBeside && len(m.unasked) < min(m.beside, maxGathered):
		gathering := shortGathering
		if len(m.unasked) < m.beside/gatherShare {
			gathering = longGathering
		}
		if until := m.sent.Add(min(gathering, m.unasked[0].wait/4)); now.Before(until) {
			m.due = earlier(m.due, until)
			return false
		}
	}
	m.asking, m.sent, m.asked, m.unasked = true, now, m.unasked, m.asked
	for i := range m.standbys {
		s := &m.standbys[i]
		s.newerThanPrimary = false
		if s.claimed = 0; s.follows(&m.view) {
			s.claimed = s.last.Replayed
		}
	}
	m.emit(Effect{Kind: AskPrimary, Host: m.view.Primary})
	return true
}

// askStandbys asks those that lack what a read waits for. Beside the primary it asks those whose answer is getting old.
func (m *Machine) askStandbys(now time.Time, beside bool) {
	for i := range m.standbys {
		s := &m.standbys[i]
		old := now.Sub(s.asked) >= maxAge/2
		renews := old && beside
		isAwaited := len(m.placed) > 0 && (old || !m.hasToldEnough(s))
		switch {
		case !s.asking.IsZero():
		case !renews && !isAwaited:
		case now.Before(s.next):
			m.due = earlier(m.due, s.next)
		default:
			s.asking = now
			s.tries++
			m.emit(Effect{Kind: AskStandby, Host: s.host})
		}
	}
}
