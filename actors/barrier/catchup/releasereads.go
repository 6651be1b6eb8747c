package catchup

import (
	"slices"
	"time"

	"fencepost/internal/reads"
)

// After each event, Step calls releaseCaughtUp, expireReads, probeIfFailingFast, askPrimary and askStandbys, in that order.

// releaseCaughtUp releases the reads whose target position a standby has reached.
func (m *Machine) releaseCaughtUp(now time.Time) {
	if len(m.awaitingReplay) == 0 {
		return
	}
	for i := range m.standbys {
		if s := &m.standbys[i]; m.isTrustworthy(now, s) && s.hasAllCommits(&m.primaryPosition) {
			m.primaryPosition.InsertLSN = min(m.primaryPosition.InsertLSN, s.lastAnswer.ReplayLSN)
		}
	}
	n, kept := 0, 0
	for ; n < len(m.awaitingReplay); n++ {
		r := &m.awaitingReplay[n]
		r.targetLSN = min(r.targetLSN, m.primaryPosition.InsertLSN) // a later answer covers all commits of an earlier answer
		if !m.anyMayServe(now, r) {
			break
		}
		if until := r.positionKnownAt.Add(otherStandbysWait); now.Before(until) && until.Before(r.deadline()) && m.awaitsOtherStandby(r) {
			m.due = earlier(m.due, until)
			break
		}
		if m.awaitsRequiredStandby(now, r) {
			m.awaitingReplay[kept] = *r
			kept++
			continue
		}
		m.releaseToStandbys(now, r)
	}
	m.awaitingReplay = slices.Delete(m.awaitingReplay, kept, n)
}

// awaitsRequiredStandby reports whether a read must keep waiting for its RequiredHost, which may still catch up in time.
func (m *Machine) awaitsRequiredStandby(now time.Time, r *waitingRead) bool {
	if r.waiter == nil || !now.Before(r.deadline()) {
		return false
	}
	s := m.standby(r.waiter.RequiredHost)
	if s == nil || !s.followsPrimary(&m.view) {
		return false
	}
	return !m.mayServe(now, s, r)
}

func (m *Machine) mayServe(now time.Time, s *standbyState, r *waitingRead) bool {
	return m.isTrustworthy(now, s) && m.hasReached(s, r.targetLSN, r.xmax)
}

func (m *Machine) anyMayServe(now time.Time, r *waitingRead) bool {
	for i := range m.standbys {
		if m.mayServe(now, &m.standbys[i], r) {
			return true
		}
	}
	return false
}

// awaitsOtherStandby reports whether another standby may be about to qualify for the read. That is so if a standby's last answer was below
// the read's target WAL position, and the first query to it since that target became known is still under way.
func (m *Machine) awaitsOtherStandby(r *waitingRead) bool {
	for i := range m.standbys {
		if s := &m.standbys[i]; s.tries == 1 && !s.querySentAt.IsZero() && s.followsPrimary(&m.view) && s.lastAnswer.ReplayLSN < r.targetLSN {
			return true
		}
	}
	return false
}

func (m *Machine) releaseToStandbys(now time.Time, r *waitingRead) {
	if now.Sub(r.arrivedAt) < m.timedOutWait {
		m.firstTimeoutAt = time.Time{}
		m.timedOutWait = 0
		m.failFastWait = 0
		m.probePause = 0
	}
	if w := r.waiter; w != nil {
		w.Eligible = EligibleStandbys{
			Primary:        m.view.Primary,
			Epoch:          m.view.Epoch,
			PrimaryAskedAt: r.primaryAskedAt,
			TargetLSN:      r.targetLSN,
			Standbys:       w.Eligible.Standbys[:0],
		}
		w.Eligible.DefaultsToRepeatableRead = m.primaryPosition.DefaultsToRepeatableRead
		for i := range m.standbys {
			if s := &m.standbys[i]; m.mayServe(now, s, r) {
				w.Eligible.Standbys = append(w.Eligible.Standbys, CaughtUpStandby{s.host, s.proof, s.lastAskedAt})
			}
		}
	}
	m.release(r, 0)
}

// expireReads sends the reads whose deadline has passed to the primary.
func (m *Machine) expireReads(now time.Time) {
	if len(m.awaitingReplay)+len(m.awaitingPosition)+len(m.awaitingQuery) == 0 {
		m.earliestDeadline = time.Time{}
	}
	if m.earliestDeadline.IsZero() || now.Before(m.earliestDeadline) {
		m.due = earlier(m.due, m.earliestDeadline)
		return
	}
	m.earliestDeadline = time.Time{}
	for _, list := range [...]*[]waitingRead{&m.awaitingReplay, &m.awaitingPosition, &m.awaitingQuery} {
		*list = slices.DeleteFunc(*list, func(r waitingRead) bool {
			if now.Before(r.deadline()) {
				m.earliestDeadline = earlier(m.earliestDeadline, r.deadline())
				return false
			}
			m.timeOutRead(now, &r)
			return true
		})
	}
	m.due = earlier(m.due, m.earliestDeadline)
}

func (m *Machine) timeOutRead(now time.Time, r *waitingRead) {
	why := reads.BarrierUnanswered
	for i := range m.standbys {
		switch s := &m.standbys[i]; {
		case r.positionKnownAt.IsZero():
		case s.proof == nil:
			if s.querySentAt.IsZero() && why == reads.BarrierUnanswered { // the standby could not be queried
				why = reads.NoWALPosition
			}
		case s.followsPrimary(&m.view):
			why = reads.StandbysBehind
		case why != reads.StandbysBehind:
			why = reads.NoStandbyOnTimeline
		}
	}
	switch {
	case r.maxWait > m.timedOutWait:
		m.firstTimeoutAt = now
		m.timedOutWait = r.maxWait
	case !r.arrivedAt.Before(m.firstTimeoutAt):
		// Only a read that arrived after the first timeout counts. Reads that waited together may all have been hit by one pause of this
		// process.
		m.failFastWait = max(m.failFastWait, r.maxWait)
		m.failFastReason = why
		if why == reads.StandbysBehind {
			m.failFastReason = reads.StandbysStalled
		}
	}
	m.release(r, why)
}

// probeIfFailingFast enqueues a probe from time to time while the machine fails fast, which means that after repeated timeouts it sends
// reads to the primary at once. The probe is a read without a client, and finds out whether a standby catches up in time again.
func (m *Machine) probeIfFailingFast(now time.Time) {
	switch {
	case m.failFastWait == 0 || m.probing || m.whyNoStandby() != 0:
	case m.probeAt.IsZero():
		m.probePause = min(max(2*m.probePause, minProbeInterval), maxProbeInterval)
		m.probeAt = now.Add(m.probePause)
		fallthrough
	case now.Before(m.probeAt):
		m.due = earlier(m.due, m.probeAt)
	default:
		m.probing = true
		m.probeAt = time.Time{}
		m.activeReads = 0
		m.enqueue(waitingRead{maxWait: m.failFastWait, arrivedAt: now})
		m.due = earlier(m.due, m.earliestDeadline)
	}
}

// askPrimary queries the primary's position if that is due, either for the batch of reads in awaitingQuery or to check a standby's answer.
// It reports whether it has emitted a query.
func (m *Machine) askPrimary(now time.Time) bool {
	if m.isAskingPrimary {
		return false
	}
	checksStandby := len(m.awaitingReplay) > 0 && slices.ContainsFunc(m.standbys, func(s standbyState) bool { return m.needsNewerPrimaryPosition(now, &s) })
	switch {
	case checksStandby:
	case len(m.awaitingQuery) == 0:
		return false
	case m.activeReads >= minActiveReadsToBatch && len(m.awaitingQuery) < min(m.activeReads, maxBatchSize):
		gathering := shortBatchWindow
		if len(m.awaitingQuery) < m.activeReads/batchSizeDivisor {
			gathering = longBatchWindow
		}
		if until := m.primaryAskedAt.Add(min(gathering, m.awaitingQuery[0].maxWait/4)); now.Before(until) {
			m.due = earlier(m.due, until)
			return false
		}
	}
	m.isAskingPrimary = true
	m.primaryAskedAt = now
	m.awaitingPosition, m.awaitingQuery = m.awaitingQuery, m.awaitingPosition
	for i := range m.standbys {
		s := &m.standbys[i]
		s.newerThanPrimary = false
		s.replayedAtPrimaryQuery = 0
		if s.followsPrimary(&m.view) {
			s.replayedAtPrimaryQuery = s.lastAnswer.ReplayLSN
		}
	}
	m.emit(Effect{Kind: AskPrimary, Host: m.view.Primary})
	return true
}

// askStandbys queries the standbys from which a waiting read needs a newer answer. hasAskedPrimary says that the primary has just been
// queried. In that case it also queries the standbys whose last answer is getting old.
func (m *Machine) askStandbys(now time.Time, hasAskedPrimary bool) {
	for i := range m.standbys {
		s := &m.standbys[i]
		old := now.Sub(s.lastAskedAt) >= maxAnswerAge/2
		renews := old && hasAskedPrimary
		isAwaited := len(m.awaitingReplay) > 0 && (old || !m.needsNoMoreQueries(s))
		switch {
		case !s.querySentAt.IsZero():
		case !renews && !isAwaited:
		case now.Before(s.nextQueryAt):
			m.due = earlier(m.due, s.nextQueryAt)
		default:
			s.querySentAt = now
			s.tries++
			m.emit(Effect{Kind: AskStandby, Host: s.host})
		}
	}
}
