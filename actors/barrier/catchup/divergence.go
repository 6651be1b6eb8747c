package catchup

import (
	"time"

	"fencepost/internal/role"
)

// This file decides whether a standby's WAL position belongs to the primary's history. Two servers can write different WAL under one
// timeline number, so the position and the transaction IDs in every answer of a standby must be consistent with the primary's.

const (
	// walPageSize is PostgreSQL's default XLOG_BLCKSZ.
	walPageSize = 8 << 10
	// divergedIgnoreTime is how long a standby is ignored after it was ahead of the primary. By then the shard has removed the standby from
	// the view, and the shard decides when it comes back.
	divergedIgnoreTime = 5 * time.Second
)

// isTrustworthy reports whether a read may rely on the WAL position that the standby last reported. The report must be recent, and the
// standby must have been checked for divergence. It must also have a source of WAL, follow the primary and not be ahead of it.
func (m *Machine) isTrustworthy(now time.Time, s *standbyState) bool {
	isCurrent := s.wasCompared && now.Sub(s.lastAskedAt) < maxAnswerAge
	if !isCurrent || !s.hasWALSource() {
		return false
	}
	return s.followsPrimary(&m.view) && !m.exceedsPrimary(s)
}

// exceedsPrimary reports whether the standby has more WAL or later transactions than the primary's last answer explains. For a
// healthy standby, the primary's next answer explains them.
func (m *Machine) exceedsPrimary(s *standbyState) bool {
	if s.lastAnswer.ReplayLSN > m.primaryInsertLSN {
		return true
	}
	// A commit becomes visible on the primary only after the primary has flushed it, and its synchronous standbys have confirmed it.
	hasUnflushedEnd := s.lastAnswer.ReplayLSN == m.primaryInsertLSN && m.primaryPosition.FlushLSN < m.primaryInsertLSN
	mayShowCommitsFirst := hasUnflushedEnd || m.primaryPosition.HasSyncStandbyNames
	return s.lastAnswer.Xmax > m.primaryPosition.Xmax && !mayShowCommitsFirst
}

// hasReached reports whether the standby has replayed the WAL up to end, and its snapshot's xmax has reached the given xmax. That is the
// xmax of the primary's snapshot at end.
func (m *Machine) hasReached(s *standbyState, end, xmax uint64) bool {
	// After a crash or a promotion, the primary counts interrupted transactions as ended, although no WAL record says so. The primary's
	// xmax is then above a healthy standby's xmax until the next commit.
	xmaxMayBeUnlogged := xmax == m.firstXmax && s.hasAdvanced
	return s.lastAnswer.ReplayLSN >= end && (s.lastAnswer.Xmax >= xmax || xmaxMayBeUnlogged)
}

// hasAllCommits reports whether the standby has replayed all commits up to the primary's position p, even if it has not reached
// p.InsertLSN. A primary keeps WAL records that commit nothing in its memory for up to 15 seconds.
func (s *standbyState) hasAllCommits(p *role.PrimaryPosition) bool {
	hasSameTransactions := s.lastAnswer.Xmin == p.Xmax && s.lastAnswer.Xmax == p.Xmax
	if !hasSameTransactions || s.lastAskedAt.Sub(s.unchangedSince) < replayStableTime {
		return false
	}
	// The WAL writer flushes whole pages, and so it can stop inside a record. A standby that waits for the rest of the record keeps its WAL
	// receiver. A standby that cannot replay what it has received stops the receiver, and ReceiveLSN is then 0.
	awaitsRestOfRecord := p.FlushLSN%walPageSize == 0 && s.lastAnswer.ReceiveLSN == p.FlushLSN
	return s.lastAnswer.ReplayLSN >= p.FlushLSN || awaitsRestOfRecord
}

// checkForDivergence compares the primary's answer p with the position that the standby had replayed before the primary was queried. A
// standby that was ahead of the primary has diverged.
func (m *Machine) checkForDivergence(now time.Time, s *standbyState, p *role.PrimaryPosition) {
	if s.replayedAtPrimaryQuery == 0 {
		return
	}
	s.wasCompared = true
	if role.IsAheadOfPrimary(s.replayedAtPrimaryQuery, p.FlushLSN, p.InsertLSN) {
		s.divergedUntil = now.Add(divergedIgnoreTime)
		m.emit(Effect{Kind: StandbyDiverged, Host: s.host})
	}
}

// needsNewerPrimaryPosition reports whether the primary must be queried for its position again. That is so if nothing else can show that
// the standby may serve the oldest read that waits for WAL replay.
func (m *Machine) needsNewerPrimaryPosition(now time.Time, s *standbyState) bool {
	switch {
	case !s.followsPrimary(&m.view):
		return false
	case !s.wasCompared:
		return true
	case m.awaitsComparison(s) && s.lastAnswer.ReplayLSN >= m.awaitingReplay[0].targetLSN:
		return s.newerThanPrimary
	}
	primaryHasFlushedMore := s.lastAnswer.Xmin >= m.primaryPosition.Xmax && s.lastAnswer.ReceiveLSN > m.primaryPosition.FlushLSN
	return primaryHasFlushedMore && now.Sub(m.primaryAskedAt) >= replayStableTime
}

// awaitsComparison reports whether the standby seems to be ahead of the primary, but perhaps only because the primary's last reported
// position is old. The primary's next answer may then explain the difference.
func (m *Machine) awaitsComparison(s *standbyState) bool {
	return m.exceedsPrimary(s) && (s.newerThanPrimary || m.isAskingPrimary)
}

// needsNoMoreQueries reports whether the standby has caught up with the primary's last known position, so that the reads that wait for WAL
// replay need no further answer from it.
func (m *Machine) needsNoMoreQueries(s *standbyState) bool {
	if !s.followsPrimary(&m.view) || !m.hasReached(s, m.primaryPosition.InsertLSN, m.primaryPosition.Xmax) {
		return false
	}
	return s.hasWALSource() && (!m.exceedsPrimary(s) || m.awaitsComparison(s))
}

// hasWALSource reports whether the standby has a source of WAL. A standby without a source may be at the primary's position by chance.
func (s *standbyState) hasWALSource() bool { return s.hasAdvanced || s.lastAnswer.ReceiveLSN != 0 }

// Divergence describes the standby that a StandbyDiverged effect names. It must be called before the next Step.
func (m *Machine) Divergence(host string) role.DivergedWALRecord {
	s := m.standby(host)
	return role.DivergedWALRecord{LSN: s.lastAnswer.ReplayLSN, Timeline: s.lastAnswer.Timeline, StartedMicros: s.proof.Started.UnixMicro()}
}
