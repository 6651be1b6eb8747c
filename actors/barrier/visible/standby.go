package visible

import (
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
)

// A standby whose answers keep waiting in vain gets no reads for a time that doubles within these limits. Each read would run twice.
const (
	firstAvoidance = 10 * time.Millisecond
	lastAvoidance  = time.Second
)

// standby is what the machine knows of one host.
type standby struct {
	host string
	// checks counts the queries. If isAsked is set the last one is under way, and it is about askedAbout.
	checks     uint64
	isAsked    bool
	askedAbout []uint64
	notBefore  time.Time
	// transactions has only IDs that the primary does not show yet.
	transactions map[uint64]transaction

	lastMiss      time.Time
	whyMissed     reads.Reason
	nextAvoidance time.Duration
	avoidUntil    time.Time
}

// transaction is what a standby has said of one.
type transaction struct {
	// openAtCheck is the number of the last query that has found it uncommitted. No earlier read has seen it.
	openAtCheck  uint64
	hasCommitted bool
}

func (s *standby) ask(about []uint64) {
	s.checks++
	s.isAsked = true
	s.askedAbout = append(s.askedAbout[:0], about...)
}

func (s *standby) answered(answer role.Snapshot) {
	s.isAsked = false
	for _, id := range s.askedAbout {
		known := s.transactions[id]
		known.hasCommitted = answer.Shows(id)
		if !known.hasCommitted {
			known.openAtCheck = s.checks
		}
		s.transactions[id] = known
	}
	for _, id := range answer.Running { // it also has recent transactions that were not named
		s.transactions[id] = transaction{openAtCheck: s.checks}
	}
}

func (s *standby) confirmed() {
	s.nextAvoidance = 0
	s.avoidUntil = time.Time{}
}

// missed notes an answer that has waited in vain. Those that have waited together count once, since one pause of this process hits them all.
func (s *standby) missed(now, arrived time.Time, why reads.Reason) {
	if arrived.Before(s.lastMiss) {
		return
	}
	s.lastMiss = now
	s.whyMissed = why
	s.avoidUntil = now.Add(s.nextAvoidance)
	s.nextAvoidance = min(max(2*s.nextAvoidance, firstAvoidance), lastAvoidance)
}
