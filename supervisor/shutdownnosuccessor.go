package supervisor

import (
	"context"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
)

// A stopping process whose clients have nowhere to go serves them all, until it finds a moment at which no transaction is running. On a
// busy site that moment does not come by itself, so the process holds new transactions back for a short time
// (docs/dev/decisions/0097-leaving.md).

const (
	// maxFinalDrain limits the drain of a process whose clients have nowhere to go, unless a transaction is still running (see
	// runFinalDrain). No process accepts logins meanwhile, and the start of the next process adds to that outage.
	maxFinalDrain = time.Second
	// maxClientHold is how long new transactions are held back while the process waits for the running transactions to end.
	maxClientHold = time.Second
	// maxLockHolderHold is the length of a second hold, after maxClientHold. It lets the clients that still have an advisory lock or a held
	// cursor finish their running statements.
	maxLockHolderHold = 250 * time.Millisecond
	// maxHoldAfterLongTransaction is how long a client that has finished a long transaction is held while other clients' long transactions
	// run.
	maxHoldAfterLongTransaction = 4 * time.Second
	// After a failed hold, all clients are served for a time that doubles from minHoldInterval to maxHoldInterval.
	minHoldInterval = time.Second
	maxHoldInterval = 8 * time.Second
)

// soloShutdown is the part of a shutdown during which this process must go on serving, because its clients have no other process to go to.
type soloShutdown struct {
	*gracefulShutdown
	began time.Time
	// nextHoldAt is the earliest time at which all clients may be held again.
	nextHoldAt time.Time
	// isNearDeadline is set once so little time is left that a new long transaction would probably be interrupted.
	isNearDeadline bool
	// isCutShort is set by a further shutdown request.
	isCutShort bool
}

// shutDownWithoutSuccessor waits for a moment without running transactions, or for the deadline, and then ends the sessions. It returns
// false without ending them if the clients have found somewhere to go, or if a shutdown in another mode was requested. Clients' requests
// may still be held in that case.
func (p *gracefulShutdown) shutDownWithoutSuccessor() bool {
	l := &soloShutdown{gracefulShutdown: p, began: time.Now()}
	l.updateNearDeadline()
	p.s.tree.toSessions(&frontend.Linger{})
	p.s.tree.toSessions(&frontend.MarkWork{})
	l.holdClients(frontend.HoldAfterLongTransaction)
	if !l.holdClientsAtIdleMoment() {
		if !p.mustServeAlone() {
			return false
		}
		if !l.isCutShort {
			p.logDrainTimeout()
		}
	}
	l.runFinalDrain()
	return true
}

// holdClientsAtIdleMoment tries repeatedly to reach a state in which all clients are held and no transaction is running, and serves the
// clients between the attempts. It returns false if it has to give up.
func (l *soloShutdown) holdClientsAtIdleMoment() bool {
	if !l.collectRunningWork().IsLong && l.tryHoldAllClients() {
		return true
	}
	if l.mustStopAwaitingIdle() {
		return false
	}
	l.resumeAcceptingLogins()
	l.s.log.Info().Dur("drain_timeout", l.drainTimeout()).
		Msg("no other process is ready: all clients are served until open transactions, advisory locks and held cursors have ended")
	for interval := minHoldInterval; ; interval = min(2*interval, maxHoldInterval) {
		l.holdClients(frontend.HoldAfterLongTransaction)
		l.awaitEndOfLongWork()
		if l.mustStopAwaitingIdle() {
			return false
		}
		if l.tryHoldAllClients() {
			return true
		}
		l.nextHoldAt = time.Now().Add(interval)
	}
}

// awaitEndOfLongWork waits until it is worth trying to hold back the new transactions of all clients: no long transaction runs, and the
// next attempt is due. Meanwhile, a client that has finished a long transaction cannot begin a new one while other long transactions run.
// Overlapping long transactions would otherwise never end together.
func (l *soloShutdown) awaitEndOfLongWork() {
	l.awaitWorkCondition(func(work frontend.SessionActivitySummary) bool {
		untilNextHold := max(0, time.Until(l.nextHoldAt))
		if !work.IsLong && untilNextHold == 0 {
			return true
		}
		wasNearDeadline := l.isNearDeadline
		l.updateNearDeadline()
		waitsInVain := work.IsVeryLong || work.LongestHeldWait+untilNextHold >= maxHoldAfterLongTransaction
		// When the deadline comes near, the clients held so far are released one last time. A client that is held after that stays held.
		if work.LongestHeldWait > 0 && !wasNearDeadline && (waitsInVain || l.isNearDeadline) {
			l.s.tree.toSessions(&frontend.ReleaseHeld{})
		}
		return false
	})
}

func (l *soloShutdown) updateNearDeadline() {
	l.isNearDeadline = l.drainEndsWithin(maxHoldAfterLongTransaction + l.finalDrainTimeout())
}

// tryHoldAllClients holds back new transactions, and reports whether all running transactions have ended in time. The hold stays in force
// either way.
func (l *soloShutdown) tryHoldAllClients() bool {
	if work := l.holdUntilIdle(frontend.HoldAllButLockHolders, maxClientHold); work.IsLong || l.mustStopAwaitingIdle() {
		return false
	}
	return !l.holdUntilIdle(frontend.HoldEverybody, maxLockHolderHold).IsRunning
}

// holdUntilIdle holds back the new transactions of the given clients, and waits until no transaction is running or the time limit is over.
// It gives up early when a transaction has become long. It returns the work that is left.
func (l *soloShutdown) holdUntilIdle(clients frontend.NewTransactionHoldScope, limit time.Duration) frontend.SessionActivitySummary {
	l.holdClients(clients)
	began := time.Now()
	return l.awaitWorkCondition(func(work frontend.SessionActivitySummary) bool {
		return !work.IsRunning || work.IsLong || time.Since(began) >= limit
	})
}

// awaitWorkCondition waits until isOver or mustStopAwaitingIdle returns true, and returns the unfinished work at that time.
func (l *soloShutdown) awaitWorkCondition(isOver func(frontend.SessionActivitySummary) bool) (work frontend.SessionActivitySummary) {
	l.isCutShort = l.awaitStepEnd(func() bool {
		work = l.collectRunningWork()
		return l.mustStopAwaitingIdle() || isOver(work)
	})
	return work
}

// runFinalDrain ends the sessions. It interrupts a transaction only when drain_timeout or the time for the whole shutdown is over, or after
// a further shutdown request.
func (l *soloShutdown) runFinalDrain() {
	l.refuseLogins()
	l.s.tree.toSessions(&frontend.Drain{})
	began := time.Now()
	mayInterrupt := func() bool { return l.isCutShort || l.drainEndsWithin(0) || !l.collectRunningWork().IsRunning }
	l.awaitStepEnd(func() bool {
		return nonConsoleClients(l.s) == 0 || time.Since(began) >= l.finalDrainTimeout() && mayInterrupt()
	})
}

// mustStopAwaitingIdle reports whether the process must give up waiting for a moment without running transactions.
func (l *soloShutdown) mustStopAwaitingIdle() bool {
	return l.isCutShort || !l.mustServeAlone() || l.drainEndsWithin(l.finalDrainTimeout())
}

// drainEndsWithin reports whether no more than the given time is left of drain_timeout, or of the whole shutdown.
func (l *soloShutdown) drainEndsWithin(rest time.Duration) bool {
	return l.drainTimeout()-time.Since(l.began) <= rest || l.shutdownEndsWithin(rest)
}

// collectRunningWork sums up the unfinished work of all event loops. An event loop that does not answer counts as running a long
// transaction.
func (l *soloShutdown) collectRunningWork() frontend.SessionActivitySummary {
	ctx, cancel := context.WithTimeout(context.Background(), stopLimit)
	defer cancel()
	s := l.s
	answers, err := ask.ActorOnEachLoop(ctx, s.system, s.tree.sessions, func(reply chan<- frontend.SessionActivitySummary) any { return &frontend.DescribeWork{Reply: reply} })
	all := frontend.SessionActivitySummary{IsRunning: err != nil, IsLong: err != nil}
	for _, ofLoop := range answers {
		all.Add(ofLoop)
	}
	return all
}

func (p *gracefulShutdown) holdClients(clients frontend.NewTransactionHoldScope) {
	p.s.tree.toSessions(&frontend.Hold{Clients: clients})
}

func (p *gracefulShutdown) finalDrainTimeout() time.Duration {
	return min(maxFinalDrain, p.drainTimeout()/2)
}
