package frontend

import (
	"testing"
	"time"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/test/kit/fakepg"
)

// Drivers report the last error before ReadyForQuery: an end right behind a lost COMMIT must not say that it is safe to retry.
func TestEndBehindAnUnknownOutcome(t *testing.T) {
	play(t, "shutdown", 1, shared.TransactionMode, func(l *lost) {
		l.on(0, func() {
			l.f.Route.Failover = replay.FailoverPolicy{Enabled: true, MaxReconnect: time.Second, MaxBytes: 1 << 10}
		})
		l.slow(fakepg.Faults{Slow: 1000, SlowBy: time.Second})
		l.begin()
		l.write(query("INSERT INTO w VALUES ('x')"))
		l.c.read(1)
		l.write(query("COMMIT"))
		l.when("COMMIT is unanswered", func(f *Frontend) bool { return f.lease != nil && f.heldBackend().Conversation().PendingCount() > 0 }, func() {
			l.f.loseConnection(whyLost)
			l.f.endAfterTransaction(pgerr.Shutdown(), true)
		})
		if a := l.c.read(100); len(a.errors) != 1 || a.errors[0].Code != "08007" || a.fatal == nil || a.fatal.Code != "08007" {
			l.problem("told %+v, then %+v", a.errors, a.fatal)
		}
	})
}
