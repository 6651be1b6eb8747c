package guard

import "time"

const (
	shortestPause = 100 * time.Millisecond
	longestPause  = 5 * time.Second
	// A part that has run for recoveredAfter without a failure is restarted at once again.
	recoveredAfter = 10 * time.Second
)

// Backoff spaces the restarts of one part. The first is immediate; then the pause doubles from 100 ms to 5 s. The zero value is ready.
type Backoff struct {
	pause     time.Duration
	restarted time.Time
}

// Next records a failure, and returns how long to wait before the restart.
func (b *Backoff) Next(now time.Time) time.Duration {
	restarts.Add(1)
	if now.Sub(b.restarted) >= recoveredAfter {
		b.pause = 0
	} else {
		b.pause = min(max(2*b.pause, shortestPause), longestPause)
	}
	b.restarted = now.Add(b.pause)
	return b.pause
}
