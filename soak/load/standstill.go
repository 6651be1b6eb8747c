package load

import (
	"context"
	"sync"
	"time"
)

const (
	// beatInterval is how often the load checks that it still runs.
	beatInterval = 100 * time.Millisecond
	// minStandstill is the shortest time between two beats that counts as a standstill. The limits of the checks allow for less.
	minStandstill = time.Second
)

// standstills records when the load's own process did not run, as on a virtual machine that its host has paused. The load can neither
// send nor read then, so that time is not charged to Fencepost. A Fencepost that stands still alone is not excused.
//
// The zero value has seen no standstill. It is safe for concurrent use.
type standstills struct {
	mu       sync.Mutex // guards the rest
	lastBeat time.Time  // zero while watch does not run
	past     []standstill
}

type standstill struct{ from, until time.Time }

// watch records standstills until ctx ends, and calls noticed with the length of each.
func (s *standstills) watch(ctx context.Context, noticed func(time.Duration)) {
	s.beat(time.Now())
	for sleep(ctx, beatInterval) {
		if length := s.beat(time.Now()); length > 0 {
			noticed(length)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastBeat = time.Time{}
}

// beat notes that the process runs. It returns the length of the standstill that this ends, or 0.
func (s *standstills) beat(now time.Time) (length time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.beatIsOverdue(now) {
		s.past = append(s.past, standstill{from: s.lastBeat, until: now})
		length = now.Sub(s.lastBeat)
	}
	s.lastBeat = now
	return length
}

func (s *standstills) beatIsOverdue(now time.Time) bool {
	return !s.lastBeat.IsZero() && now.Sub(s.lastBeat) >= minStandstill
}

// runningTimeSince is time.Since without the standstills.
func (s *standstills) runningTimeSince(began time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	running := now.Sub(began)
	for _, past := range s.past {
		running -= past.lengthAfter(began)
	}
	// After a standstill the caller may well run before the watch does.
	if s.beatIsOverdue(now) {
		running -= standstill{from: s.lastBeat, until: now}.lengthAfter(began)
	}
	return running
}

// usedUp reports whether a time limit that started at began has passed, and would not have without the standstills.
func (s *standstills) usedUp(limit time.Duration, began time.Time) bool {
	return time.Since(began) >= limit && s.runningTimeSince(began) < limit
}

// lengthAfter is the part of the standstill that lies after t.
func (s standstill) lengthAfter(t time.Time) time.Duration {
	return max(0, min(s.until.Sub(s.from), s.until.Sub(t)))
}
