package guard

import "time"

const (
	minRestartDelay = 100 * time.Millisecond
	maxRestartDelay = 5 * time.Second
	// backoffResetAfter is how long a component must run without a failure for its next restart to be immediate again.
	backoffResetAfter = 10 * time.Second
)

// RestartBackoff spaces out the restarts of one component, such as an actor. The first restart is immediate, and then the delay doubles
// from 100 ms up to 5 s. The zero value is ready to use.
type RestartBackoff struct {
	delay       time.Duration
	restartedAt time.Time
}

// NextDelay records a failure, and returns how long to wait before the restart.
func (b *RestartBackoff) NextDelay(now time.Time) time.Duration {
	restartCount.Add(1)
	if now.Sub(b.restartedAt) >= backoffResetAfter {
		b.delay = 0
	} else {
		b.delay = min(max(2*b.delay, minRestartDelay), maxRestartDelay)
	}
	b.restartedAt = now.Add(b.delay)
	return b.delay
}
