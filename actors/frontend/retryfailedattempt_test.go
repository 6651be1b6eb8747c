package frontend

import "testing"

// A request that its client has cancelled never runs again by itself. After a loss, package replay has decided about that already.
func TestCancelledRequestIsNotQueuedAgain(t *testing.T) {
	for _, why := range []retryReason{failedPrelude, leftStandby} {
		if step := chooseRetryStep(why, true, false); step != failAsCancelled {
			t.Errorf("reason %d leads to step %d", why, step)
		}
	}
}
