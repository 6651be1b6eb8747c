package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// A busy machine can make anything slow, so only a test whose name begins with TestTimed may put an upper bound on a duration.
// make test-timed runs those tests one at a time. They do not call t.Parallel, except in subtests.
const timedPrefix = "TestTimed"

// Soon is how late something may be that is due at once.
const Soon = 10 * time.Second

// NotBefore checks that something that began then took this long at least. Any test may do that.
func NotBefore(t testing.TB, what string, began time.Time, least time.Duration) {
	t.Helper()
	if took := time.Since(began); took < least {
		t.Errorf("%s after %s, want %s at least", what, took, least)
	}
}

// AtMost checks an upper bound. It is for timed tests.
func AtMost(t testing.TB, what string, took, limit time.Duration) {
	t.Helper()
	if !strings.HasPrefix(t.Name(), timedPrefix) {
		t.Fatalf("%s judges by a clock, so its name must begin with %s", t.Name(), timedPrefix)
	}
	if took > limit {
		t.Errorf("%s: %s, want %s at most", what, took, limit)
	}
}

// Lasted checks that something that began then took this long at least, and ended soon after that. It is for timed tests.
func Lasted(t testing.TB, what string, began time.Time, least time.Duration) {
	t.Helper()
	NotBefore(t, what, began, least)
	AtMost(t, what, time.Since(began), least+Soon)
}

// Mostly checks that the median of some durations is within a limit. It is for timed tests.
func Mostly(t testing.TB, what string, limit time.Duration, took []time.Duration) {
	t.Helper()
	slices.Sort(took)
	AtMost(t, what+", the median", took[(len(took)-1)/2], limit)
}
