package poll

import (
	"context"
	"fmt"
	"time"
)

// Patience is how long a test waits for something that must happen. It is generous, so that only a hang reaches it, and never
// a busy machine. It stays below the minute that tests give to statements and timeouts that must not end by themselves.
const Patience = 45 * time.Second

// Eventually is how tests wait for a condition. It calls so until that returns true or an error, and fails after Patience.
func Eventually(so func() (bool, error)) error { return EventuallyIn(context.Background(), so) }

// EventuallyIn is Eventually for a caller that can be interrupted through ctx.
func EventuallyIn(ctx context.Context, so func() (bool, error)) error {
	began := time.Now()
	for {
		if ok, err := so(); ok || err != nil {
			return err
		}
		waited := time.Since(began)
		if waited >= Patience {
			return fmt.Errorf("not within %s: %w", Patience, context.DeadlineExceeded)
		}
		// Many checks are a login to a server, so a long wait checks less often. Otherwise ten tests that wait would fill a core.
		pause := min(max(waited/10, 10*time.Millisecond), 50*time.Millisecond)
		if err := For(ctx, pause); err != nil {
			return err
		}
	}
}

// Test is the part of testing.TB that Await needs.
type Test interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Await is Eventually for a condition that cannot fail. It ends the test if the condition does not come true.
func Await(t Test, what string, so func() bool) {
	t.Helper()
	if err := Eventually(func() (bool, error) { return so(), nil }); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// Stays reports whether a condition holds at every check for as long as d. A busy machine makes it check less often, and
// cannot make it fail.
func Stays(d time.Duration, so func() bool) bool {
	broken := func() (bool, error) { return !so(), nil }
	return Within(context.Background(), d, 20*time.Millisecond, broken) != nil
}
