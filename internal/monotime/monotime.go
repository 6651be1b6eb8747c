// Package monotime provides a reading of the monotonic clock that fits into one word. A time.Time takes three words, and needs a function
// call to compare or subtract. Both costs are measurable, in the time of a transaction and in the memory of an idle client.
package monotime

import "time"

// Time counts nanoseconds from an origin that the whole process shares. As with time.Time, the zero value means no time, and is earlier
// than any real time.
type Time int64

// processStartOffset is the Time at which the process has started. It leaves room for the fake clock of testing/synctest, which begins in 2000.
const processStartOffset = Time(100 * 365 * 24 * time.Hour)

var processStart = time.Now()

// Now reads the clock. Code on an event loop should use the loop's Clock instead.
func Now() Time { return processStartOffset.Add(time.Since(processStart)) }

// FromTime converts a time.Time.
func FromTime(t time.Time) Time {
	if t.IsZero() {
		return 0
	}
	return processStartOffset.Add(t.Sub(processStart))
}

// ToTime converts t to a time.Time. The zero Time becomes the zero time.Time.
func (t Time) ToTime() time.Time {
	if t == 0 {
		return time.Time{}
	}
	return processStart.Add(t.Sub(processStartOffset))
}

// Add returns the time d later.
func (t Time) Add(d time.Duration) Time { return t + Time(d) }

// Sub returns the time since an earlier one.
func (t Time) Sub(earlier Time) time.Duration { return time.Duration(t - earlier) }
