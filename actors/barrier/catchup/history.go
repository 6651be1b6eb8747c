package catchup

import (
	"time"

	"fencepost/internal/role"
)

// This file decides whether a standby's position is one of the primary's history. Two servers can write different WAL under one
// timeline number, so the position and the transaction IDs of every answer must fit those of the primary.

const (
	// pageSize is PostgreSQL's default XLOG_BLCKSZ.
	pageSize = 8 << 10
	// astrayFor is how long a standby is ignored after it was ahead of the primary. By then the shard has taken it out of the view,
	// and the shard decides when it comes back.
	astrayFor = 5 * time.Second
)

// counts reports whether a read may rely on the standby's last answer.
func (m *Machine) counts(now time.Time, s *standby) bool {
	isCurrent := s.vouched && now.Sub(s.asked) < maxAge
	if !isCurrent || !s.replicates() {
		return false
	}
	return s.follows(&m.view) && !m.exceedsPrimary(s)
}

// exceedsPrimary reports whether the standby has more WAL or later transactions than the primary's last answer explains. For a
// healthy standby, the primary's next answer explains them.
func (m *Machine) exceedsPrimary(s *standby) bool {
	if s.last.Replayed > m.inserted {
		return true
	}
	// The primary shows a commit only after it has flushed it, and after its synchronous standbys have confirmed it.
	hasUnflushedEnd := s.last.Replayed == m.inserted && m.position.Flushed < m.inserted
	mayShowCommitsFirst := hasUnflushedEnd || m.position.Synchronous
	return s.last.Xmax > m.position.Xmax && !mayShowCommitsFirst
}

// hasReached reports whether the standby has replayed a position, and shows the transactions that the primary showed there.
func (m *Machine) hasReached(s *standby, end, xmax uint64) bool {
	// After a crash or a promotion, the primary counts interrupted transactions as ended, although no WAL record says so. Its xmax
	// is then above that of a healthy standby until the next commit.
	xmaxMayBeUnlogged := xmax == m.firstXmax && s.advanced
	return s.last.Replayed >= end && (s.last.Xmax >= xmax || xmaxMayBeUnlogged)
}

// hasAll reports whether the standby has replayed all commits of a position, although it has not reached the position's end. A
// primary keeps records that commit nothing in its memory for up to 15 seconds.
func (s *standby) hasAll(p *role.Position) bool {
	hasSameTransactions := s.last.Xmin == p.Xmax && s.last.Xmax == p.Xmax
	if !hasSameTransactions || s.asked.Sub(s.same) < settling {
		return false
	}
	// The WAL writer flushes whole pages, and so it can stop inside a record. A standby that waits for the rest keeps its WAL
	// receiver. One that cannot replay what it has received stops the receiver, and Received is 0 then.
	awaitsRestOfRecord := p.Flushed%pageSize == 0 && s.last.Received == p.Flushed
	return s.last.Replayed >= p.Flushed || awaitsRestOfRecord
}

// compare takes the primary's answer to the query before which the standby's claimed position was noted.
func (m *Machine) compare(now time.Time, s *standby, p *role.Position) {
	if s.claimed == 0 {
		return
	}
	s.vouched = true
	if role.IsAhead(s.claimed, p.Flushed, p.End) {
		s.astrayUntil = now.Add(astrayFor)
		m.emit(Effect{Kind: Forked, Host: s.host})
	}
}

// needsPrimary reports whether only a newer answer of the primary can show that the standby may serve the first placed read.
func (m *Machine) needsPrimary(now time.Time, s *standby) bool {
	switch {
	case !s.follows(&m.view):
		return false
	case !s.vouched:
		return true
	case m.awaitsComparison(s) && s.last.Replayed >= m.placed[0].end:
		return s.newerThanPrimary
	}
	primaryHasFlushedMore := s.last.Xmin >= m.position.Xmax && s.last.Received > m.position.Flushed
	return primaryHasFlushedMore && now.Sub(m.sent) >= settling
}

// awaitsComparison reports whether the standby exceeds the primary's last answer, and the next one may still explain that.
func (m *Machine) awaitsComparison(s *standby) bool {
	return m.exceedsPrimary(s) && (s.newerThanPrimary || m.asking)
}

// hasToldEnough reports whether the placed reads need no further answer of the standby.
func (m *Machine) hasToldEnough(s *standby) bool {
	if !s.follows(&m.view) || !m.hasReached(s, m.position.End, m.position.Xmax) {
		return false
	}
	return s.replicates() && (!m.exceedsPrimary(s) || m.awaitsComparison(s))
}

// replicates reports whether the standby has a source of WAL. One that has none may stand at the primary's position by chance.
func (s *standby) replicates() bool { return s.advanced || s.last.Received != 0 }

// Fork describes the standby of a Forked effect, until the next Step.
func (m *Machine) Fork(host string) role.Fork {
	s := m.standby(host)
	return role.Fork{Position: s.last.Replayed, Timeline: s.last.Timeline, StartedMicros: s.server.Started.UnixMicro()}
}
