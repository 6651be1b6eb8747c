package commitvisibility

import (
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
)

// A standby's answer is confirmed once the commits that it can have seen are visible on the primary too. A standby whose answers repeatedly
// fail to be confirmed gets no reads for a time, because each read would run twice. That time doubles within these limits.
const (
	minAvoidTime = 10 * time.Millisecond
	maxAvoidTime = time.Second
)

// standbyState is what the machine knows about one standby.
type standbyState struct {
	host string
	// checkCount counts the queries to the standby. If isAsked is set, the last query is under way, and it is about askedXIDs.
	checkCount uint64
	isAsked    bool
	askedXIDs  []uint64
	notBefore  time.Time
	// transactions has only the IDs of transactions that are not yet visible on the primary.
	transactions map[uint64]xidStatus

	lastUnconfirmedAt time.Time
	avoidReason       reads.ServedByPrimaryReason
	nextAvoidTime     time.Duration
	avoidUntil        time.Time
}

// xidStatus is what a standby has reported about one transaction.
type xidStatus struct {
	// openAtCheck is the number of the last query that has found the transaction uncommitted. No read before that query has seen the
	// transaction's commit.
	openAtCheck  uint64
	hasCommitted bool
}

func (s *standbyState) beginCheck(about []uint64) {
	s.checkCount++
	s.isAsked = true
	s.askedXIDs = append(s.askedXIDs[:0], about...)
}

func (s *standbyState) recordAnswer(answer role.Snapshot) {
	s.isAsked = false
	for _, id := range s.askedXIDs {
		known := s.transactions[id]
		known.hasCommitted = answer.HasEnded(id)
		if !known.hasCommitted {
			known.openAtCheck = s.checkCount
		}
		s.transactions[id] = known
	}
	for _, id := range answer.Running { // Running also lists recent transactions that the query did not name.
		s.transactions[id] = xidStatus{openAtCheck: s.checkCount}
	}
}

func (s *standbyState) resetAvoidance() {
	s.nextAvoidTime = 0
	s.avoidUntil = time.Time{}
}

// noteUnconfirmed notes an answer whose commits could not be confirmed as visible on the primary, and lengthens the time for which the
// standby gets no reads. Answers that have waited together count once, because a single pause of this process hits them all.
func (s *standbyState) noteUnconfirmed(now, arrived time.Time, why reads.ServedByPrimaryReason) {
	if arrived.Before(s.lastUnconfirmedAt) {
		return
	}
	s.lastUnconfirmedAt = now
	s.avoidReason = why
	s.avoidUntil = now.Add(s.nextAvoidTime)
	s.nextAvoidTime = min(max(2*s.nextAvoidTime, minAvoidTime), maxAvoidTime)
}
