package catchup

import (
	"time"

	"fencepost/internal/role"
)

const (
	// maxAge is for how long an answer counts. It would stay true, but a standby that has frozen must get no more reads.
	maxAge = 100 * time.Millisecond
	// eagerTries questions follow each other without a pause: a sound standby is a few round trips behind. A timer takes a millisecond.
	eagerTries = 3
	shortPause = time.Millisecond
	longPause  = 16 * time.Millisecond
	// failurePause is how long a standby is left alone that could not be asked.
	failurePause = 100 * time.Millisecond
	// settling is how long a standby's answers must stay the same to show that it is not in the middle of a commit's record.
	settling = 10 * time.Millisecond
)

// standby is what is known of a host from the present connection to it.
type standby struct {
	host   string
	server *role.Proof // nil: it has not answered
	last   role.Replay
	asked  time.Time // for last
	same   time.Time // since when it has answered as in last

	asking time.Time // zero: no question is under way
	tries  int       // since a read was placed
	next   time.Time // no question before

	// claimed is what it had replayed, on the primary's timeline, when the primary was asked last. A server that follows the primary never has
	// more than that one has flushed by then. One that has follows another history under the same number.
	claimed     uint64
	vouched     bool      // a claimed position has been compared
	astrayUntil time.Time // zero unless it was ahead of the primary

	newerThanPrimary bool // last has arrived since the primary was asked
	advanced         bool // it has replayed something between two of its answers
}

// follows reports whether its positions are, by its own word, those of the primary.
func (s *standby) follows(v *View) bool {
	hasPosition := s.server != nil && s.last.InRecovery && s.last.Replayed != 0
	return hasPosition && s.last.Timeline == v.Timeline && s.astrayUntil.IsZero()
}

func (s *standby) answered(now time.Time, server *role.Proof, r role.Replay) {
	if s.server == nil || r != s.last {
		s.same = now
	}
	if s.server != nil && r.Replayed > s.last.Replayed {
		s.advanced = true
	}
	if !s.astrayUntil.IsZero() && now.After(s.astrayUntil) {
		s.astrayUntil = time.Time{}
		s.vouched = false
	}
	s.newerThanPrimary = true
	s.server, s.last, s.asked, s.asking = server, r, s.asking, time.Time{}
	if s.next = now; s.tries >= eagerTries {
		s.next = now.Add(min(shortPause<<min(s.tries-eagerTries, 8), longPause))
	}
}
