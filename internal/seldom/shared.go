package seldom

import (
	"sync"
	"time"
)

// Shared is a Line for several goroutines.
type Shared struct {
	mu   sync.Mutex // guards line
	line Line
}

// Due is Line.Due.
func (s *Shared) Due(now time.Time) (count int, due bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.line.Due(now)
}
