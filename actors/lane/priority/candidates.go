package priority

import "fencepost/internal/monotime"

// Waiter is a client in a pool's queue.
type Waiter interface {
	// StillWaits returns false once the client has left the queue.
	StillWaits() bool
}

// Candidate is a waiter that may overtake.
type Candidate[W Waiter] struct {
	Waiter   W
	Kind     TransactionKind
	Enqueued monotime.Time
}

// CandidateList holds the waiters that may overtake, so that a decision need not walk through the whole queue. Candidates are classified
// when they are added, and again before they are chosen. A waiter whose OvertakeClass improves in between is missed, so the caller refills
// the list from time to time.
type CandidateList[W Waiter] struct {
	quick, untried []Candidate[W] // oldest first
}

// Add adds a waiter to the list, unless its OvertakeClass is Ordinary. Waiters must be added in the order of their arrival.
func (s *CandidateList[W]) Add(now monotime.Time, c *Congestion, candidate Candidate[W]) {
	switch c.Classify(now, candidate.Kind) {
	case Quick:
		s.quick = append(s.quick, candidate)
	case Untried:
		s.untried = append(s.untried, candidate)
	case Ordinary:
	}
}

// Next returns the candidate that should get the next connection for quick clients, and its OvertakeClass. The class is Ordinary if there
// is no candidate. Next does not remove the candidate that it returns.
func (s *CandidateList[W]) Next(now monotime.Time, c *Congestion) (Candidate[W], OvertakeClass) {
	classOf := func(candidate Candidate[W]) OvertakeClass {
		if !candidate.Waiter.StillWaits() {
			return Ordinary
		}
		return c.Classify(now, candidate.Kind)
	}
	// Only one trial runs at a time, so unknown kinds of transactions gain at most one connection. The newest waiter is the least likely to
	// be one of those that cause the congestion.
	for c.runningTrials == 0 && len(s.untried) > 0 {
		last := len(s.untried) - 1
		if class := classOf(s.untried[last]); class != Ordinary {
			return s.untried[last], class
		}
		s.untried = s.untried[:last]
	}
	for len(s.quick) > 0 && classOf(s.quick[0]) != Quick {
		s.quick = s.quick[1:]
	}
	if len(s.quick) == 0 {
		return Candidate[W]{}, Ordinary
	}
	if !c.IsLikelyToGiveUp(now, s.quick[0].Enqueued) {
		return s.quick[0], Quick
	}
	for classOf(s.quick[len(s.quick)-1]) != Quick {
		s.quick = s.quick[:len(s.quick)-1]
	}
	return s.quick[len(s.quick)-1], Quick
}
