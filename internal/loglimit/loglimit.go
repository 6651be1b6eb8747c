// Package loglimit keeps a repeating event from flooding the log. The first occurrence is logged at once. After that, at most one line a
// minute is logged, with the number of occurrences.
package loglimit

import "time"

// MinInterval is the least time between two log lines about the same event.
const MinInterval = time.Minute

// Limiter limits the log lines about one repeating event. With the zero value, the first occurrence is logged. A Limiter is not safe for
// concurrent use.
type Limiter struct {
	lastLoggedAt time.Time
	count        int
}

// AlreadyLoggedAt returns a Limiter that behaves as if it had allowed a line at the given time. It is for an event whose first occurrence
// the caller logs with a different message.
func AlreadyLoggedAt(at time.Time) Limiter { return Limiter{lastLoggedAt: at} }

// ShouldLog counts an occurrence, and reports whether to log it. If due is true, count is the number of occurrences since the last log
// line, including this one.
func (l *Limiter) ShouldLog(now time.Time) (count int, due bool) {
	l.count++
	if !l.lastLoggedAt.IsZero() && now.Sub(l.lastLoggedAt) < MinInterval {
		return 0, false
	}
	count = l.count
	l.count = 0
	l.lastLoggedAt = now
	return count, true
}
