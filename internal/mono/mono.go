// Package mono has a time of the monotonic clock that fits into one word. A time.Time takes three, and a call to compare or subtract,
// which shows in the cost of a transaction and in the size of an idle client.
package mono

import "time"

// Time counts nanoseconds from an origin that the whole process shares. As with time.Time, the zero value stands for none, and is
// earlier than any real time.
type Time int64

// atStart is the Time at which the process has started. It leaves room for the fake clock of testing/synctest, which begins in 2000.
const atStart = Time(100 * 365 * 24 * time.Hour)

var start = time.Now()

// Now reads the clock. Code on an event loop should use the loop's Clock instead.
func Now() Time { return atStart.Add(time.Since(start)) }

// Of converts a time.Time.
func Of(t time.Time) Time {
	if t.IsZero() {
		return 0
	}
	return atStart.Add(t.Sub(start))
}

// Time converts back.
func (t Time) Time() time.Time {
	if t == 0 {
		return time.Time{}
	}
	return start.Add(t.Sub(atStart))
}

// Add returns the time d later.
func (t Time) Add(d time.Duration) Time { return t + Time(d) }

// Sub returns the time since an earlier one.
func (t Time) Sub(earlier Time) time.Duration { return time.Duration(t - earlier) }
