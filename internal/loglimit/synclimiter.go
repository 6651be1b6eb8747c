package loglimit

import (
	"sync"
	"time"
)

// SyncLimiter is a Limiter that is safe for concurrent use.
type SyncLimiter struct {
	mu      sync.Mutex // guards limiter
	limiter Limiter
}

// ShouldLog is Limiter.ShouldLog.
func (s *SyncLimiter) ShouldLog(now time.Time) (count int, due bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.limiter.ShouldLog(now)
}
