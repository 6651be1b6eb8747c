// Package seldom keeps what repeats from flooding the log: a line at once, then at most one a minute, with the count.
package seldom

import "time"

// Pause is the least time between two lines about the same thing.
const Pause = time.Minute

// Line counts one thing that is logged. With the zero value the first time is due. Its owner guards it.
type Line struct {
	logged time.Time
	count  int
}

// LoggedAt is a Line whose first time was logged in other words.
func LoggedAt(at time.Time) Line { return Line{logged: at} }

// Due counts one more time. If that is to be logged, count is how many there were since the last line, this one included.
func (l *Line) Due(now time.Time) (count int, due bool) {
	l.count++
	if !l.logged.IsZero() && now.Sub(l.logged) < Pause {
		return 0, false
	}
	count, l.count, l.logged = l.count, 0, now
	return count, true
}
