package frontend

import (
	"testing"
	"time"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/replay"
	"fencepost/test/kit/actortest"
	"fencepost/test/kit/fakepg"
)

// The sessions before and after the one that panics are visited, and only that one ends.
func TestPanicInALoopOverSessions(t *testing.T) {
	play(t, "middle", 0, shared.TransactionMode, func(l *lost) {
		failing, last := l.loggedIn(1), l.loggedIn(2)
		defer failing.close()
		defer last.close()
		visited := 0
		l.on(0, func() {
			l.sessions[0].forEach(func(*Frontend) {
				visited++
				if visited == 2 {
					panic(actortest.ErrInjected)
				}
			})
		})
		if a := failing.read(1); visited != 3 || a.fatal == nil || a.fatal.Code != "58000" {
			l.problem("%d sessions were visited, and the second was told %+v", visited, a.fatal)
		}
		l.goesOn(l.c)
		l.goesOn(last)
	})
}

// A client whose Recovery fails is told of the loss, whether it has another connection by then or not, and keeps its session.
func TestRecoveryThatFails(t *testing.T) {
	for _, during := range []phase.Phase{phase.Waiting, phase.Asking} {
		play(t, during.String(), 0, shared.TransactionMode, func(l *lost) {
			l.on(0, func() {
				l.f.Route.Failover = replay.FailoverPolicy{Enabled: true, MaxReconnect: 10 * time.Second, MaxBytes: 1 << 10}
			})
			l.slow(fakepg.Faults{Slow: 1000, SlowBy: time.Second / 10, LoginDelay: time.Second / 10})
			l.write(query("SELECT n FROM t"))
			isUnanswered := func(f *Frontend) bool { return f.phase == phase.Active && f.lease.Server.IsRunningStatement() }
			l.when("the read is unanswered", isUnanswered, func() {
				l.f.loseConnection(whyLost)
				l.f.endTurn()
			})
			isRecovering := func(f *Frontend) bool { return f.failover.IsRecovering() && f.phase == during }
			l.when("it recovers", isRecovering, func() { l.system.Root.Stop(l.f.failover.RecoveryPID()) })
			if a := l.c.read(1); len(a.errors) != 1 || a.errors[0].Code != "08007" || a.fatal != nil {
				l.problem("told %+v, then %+v", a.errors, a.fatal)
			}
			l.goesOn(l.c)
		})
	}
}
