package logincheck

import "time"

const (
	// interval is the time in which a server's budget grows by one check.
	interval = time.Second
	// A server with up to fewPools pools can save up for maxBurst checks at once. The first clients of several idle pools, such as jobs
	// that start at the same minute, then need neither wait for their turns nor go unchecked.
	maxBurst = 20
	fewPools = 100
	// maxRetryGap is the longest time between two checks of refused logins while other checks use up the budget. Those others come first,
	// because a refused application may try again without end.
	maxRetryGap = 4 * time.Second
)

// server has the budget for checks at one server, and the checks that wait for their turn. Turns are at least interval apart.
type server struct {
	pools int
	// repaidAt is when the budget will be whole again.
	repaidAt            time.Time
	lastTurn, lastRetry time.Time
	admitted, refused   queue
	isScheduled         bool // a timer runs for the next turn
}

// spendableAt returns the time from which the budget allows another check.
func (s *server) spendableAt() time.Time {
	if s.pools > fewPools {
		return s.repaidAt
	}
	return s.repaidAt.Add(-(maxBurst - 1) * interval)
}

func (s *server) canSpend(now time.Time) bool { return !now.Before(s.spendableAt()) }

// hasSavings reports whether a check can jump the queue without taking the next turn from it.
func (s *server) hasSavings(now time.Time) bool { return s.canSpend(now.Add(-interval)) }

func (s *server) spend(now time.Time) {
	s.repaidAt = now.Add(max(s.repaidAt.Sub(now), 0) + interval)
}

func (s *server) add(k *Check) {
	if k.record.refusal != nil {
		s.refused.add(k)
	} else {
		s.admitted.add(k)
	}
}

func (s *server) hasQueued() bool { return !s.admitted.isEmpty() || !s.refused.isEmpty() }

// take removes and returns the check whose turn it is now, or nil.
func (s *server) take(now time.Time) *Check {
	hasSpareBudget := s.admitted.isEmpty() && !now.Before(s.repaidAt)
	switch {
	case now.Sub(s.lastTurn) < interval || !s.canSpend(now):
		return nil
	case !s.refused.isEmpty() && (hasSpareBudget || now.Sub(s.lastRetry) >= maxRetryGap):
		return s.refused.take()
	}
	return s.admitted.take()
}

func (s *server) noteTurn(k *Check, now time.Time) {
	s.lastTurn = now
	if k.record.refusal != nil {
		s.lastRetry = now
	}
}

// untilNextTurn is for the time after take has returned nil.
func (s *server) untilNextTurn(now time.Time) time.Duration {
	if wait := max(s.lastTurn.Add(interval).Sub(now), s.spendableAt().Sub(now)); wait > 0 {
		return wait
	}
	return interval // Only refused logins are queued, and they wait for spare budget.
}
