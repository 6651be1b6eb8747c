package catchup

import (
	"time"

	"fencepost/internal/role"
)

const (
	// maxAnswerAge is how long a standby's answer may be used. The answer would stay true, but a standby that has frozen must get no more
	// reads.
	maxAnswerAge = 100 * time.Millisecond
	// immediateRetries is how many queries to a standby follow each other without a pause. A healthy standby is only a few round trips
	// behind, and a timer takes a millisecond.
	immediateRetries = 3
	minPollInterval  = time.Millisecond
	maxPollInterval  = 16 * time.Millisecond
	// failurePause is how long a standby is not queried after a failure.
	failurePause = 100 * time.Millisecond
	// replayStableTime is how long a standby's answers must stay the same to show that it is not in the middle of replaying a commit
	// record.
	replayStableTime = 10 * time.Millisecond
)

// standbyState is what the machine has learned about a standby on the current connection to it.
type standbyState struct {
	host           string
	proof          *role.Proof // nil until the standby has answered
	lastAnswer     role.StandbyPosition
	lastAskedAt    time.Time // when the query for lastAnswer was sent
	unchangedSince time.Time // since when the standby's answers have equalled lastAnswer

	querySentAt time.Time // zero if no query is under way
	tries       int       // queries since a read last got its target position
	nextQueryAt time.Time // the earliest time for the next query

	// replayedAtPrimaryQuery is the position that the standby had replayed, on the primary's timeline, when the primary was last queried. A
	// standby that follows the primary never has more WAL than the primary has flushed by then. A standby with more follows another history
	// under the same timeline number.
	replayedAtPrimaryQuery uint64
	wasCompared            bool      // a replayedAtPrimaryQuery has been compared with the primary's answer
	divergedUntil          time.Time // zero unless the standby was ahead of the primary

	newerThanPrimary bool // lastAnswer has arrived since the primary was last queried
	hasAdvanced      bool // the standby has replayed some WAL between two of its answers
}

// followsPrimary reports whether the standby's last answer claims a position on the primary's timeline, and the standby is not known to
// have diverged.
func (s *standbyState) followsPrimary(v *View) bool {
	hasPosition := s.proof != nil && s.lastAnswer.InRecovery && s.lastAnswer.ReplayLSN != 0
	return hasPosition && s.lastAnswer.Timeline == v.Timeline && s.divergedUntil.IsZero()
}

func (s *standbyState) recordAnswer(now time.Time, server *role.Proof, r role.StandbyPosition) {
	if s.proof == nil || r != s.lastAnswer {
		s.unchangedSince = now
	}
	if s.proof != nil && r.ReplayLSN > s.lastAnswer.ReplayLSN {
		s.hasAdvanced = true
	}
	if !s.divergedUntil.IsZero() && now.After(s.divergedUntil) {
		s.divergedUntil = time.Time{}
		s.wasCompared = false
	}
	s.newerThanPrimary = true
	s.proof = server
	s.lastAnswer = r
	s.lastAskedAt = s.querySentAt
	s.querySentAt = time.Time{}
	s.nextQueryAt = now
	if s.tries >= immediateRetries {
		s.nextQueryAt = now.Add(min(minPollInterval<<min(s.tries-immediateRetries, 8), maxPollInterval))
	}
}
