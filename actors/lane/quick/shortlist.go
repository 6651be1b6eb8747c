package quick

import "fencepost/internal/mono"

// Waiter is a client in a pool's queue.
type Waiter interface {
	// StillWaits reports false once it has left the queue.
	StillWaits() bool
}

// Candidate is a waiter that may overtake.
type Candidate[W Waiter] struct {
	Waiter   W
	Kind     Kind
	Enqueued mono.Time
}

// Shortlist spares each decision a walk through the whole queue. Candidates are judged when they are added, and again before they are
// chosen. One whose standing improves in between is missed, so the caller fills the list anew from time to time.
type Shortlist[W Waiter] struct {
	quick, untried []Candidate[W] // oldest first
}

// Add takes the newest waiter.
func (s *Shortlist[W]) Add(now mono.Time, c *Congestion, candidate Candidate[W]) {
	switch c.Judge(now, candidate.Kind) {
	case Quick:
		s.quick = append(s.quick, candidate)
	case Untried:
		s.untried = append(s.untried, candidate)
	case Ordinary:
	}
}

// Next returns the candidate that should get the next connection for quick clients, and its standing. That is Ordinary if there is none.
// The candidate stays on the list until it has left the queue.
func (s *Shortlist[W]) Next(now mono.Time, c *Congestion) (Candidate[W], Standing) {
	standingOf := func(candidate Candidate[W]) Standing {
		if !candidate.Waiter.StillWaits() {
			return Ordinary
		}
		return c.Judge(now, candidate.Kind)
	}
	// There is one trial at a time, so new names gain at most one connection. The newest is the least likely to be part of the jam.
	for c.trials == 0 && len(s.untried) > 0 {
		last := len(s.untried) - 1
		if standing := standingOf(s.untried[last]); standing != Ordinary {
			return s.untried[last], standing
		}
		s.untried = s.untried[:last]
	}
	for len(s.quick) > 0 && standingOf(s.quick[0]) != Quick {
		s.quick = s.quick[1:]
	}
	if len(s.quick) == 0 {
		return Candidate[W]{}, Ordinary
	}
	if !c.IsDoomed(now, s.quick[0].Enqueued) {
		return s.quick[0], Quick
	}
	for standingOf(s.quick[len(s.quick)-1]) != Quick {
		s.quick = s.quick[:len(s.quick)-1]
	}
	return s.quick[len(s.quick)-1], Quick
}
