package supervisor

import (
	"context"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
)

// A process whose clients have nowhere to go serves them all, until it finds a moment at which no transaction is running. On a busy site
// that moment does not come by itself, so the process holds new transactions back for a short time (docs/dev/decisions/0097-leaving.md).

const (
	// maxLastDrain is the longest drain of such a process. Nobody takes logins meanwhile, and the start of the next process adds to
	// that outage.
	maxLastDrain = time.Second
	// maxHold is how long all clients wait for the running transactions.
	maxHold = time.Second
	// maxHoldOfHolders follows maxHold, and lets the statements of the clients end that still have an advisory lock or a held cursor.
	maxHoldOfHolders = 250 * time.Millisecond
	// maxHoldAfterLongTransaction is how long a client that has finished a long transaction waits for those of other clients.
	maxHoldAfterLongTransaction = 4 * time.Second
	// After a failed hold, all clients are served for a time that doubles from minHoldInterval to maxHoldInterval.
	minHoldInterval = time.Second
	maxHoldInterval = 8 * time.Second
)

// loneStop is the part of a shutdown during which the clients have nowhere to go.
type loneStop struct {
	*parting
	began time.Time
	// nextHold is the earliest time at which all clients may be held again.
	nextHold time.Time
	// isNearDeadline is set once a long transaction that begins would probably be interrupted.
	isNearDeadline bool
	// isCutShort is set by a further order to end.
	isCutShort bool
}

// stopAlone reports whether it has ended the sessions. It has not if the clients have found somewhere to go, or after an order to end in
// another way. Requests may still be held then.
func (p *parting) stopAlone() bool {
	l := &loneStop{parting: p, began: time.Now()}
	l.checkDeadline()
	p.s.tree.toSessions(&frontend.Linger{})
	p.s.tree.toSessions(&frontend.MarkWork{})
	l.hold(frontend.HoldAfterLongTransaction)
	if !l.findIdleMoment() {
		if !p.mustServeAlone() {
			return false
		}
		if !l.isCutShort {
			p.warnOfTimeout()
		}
	}
	l.drainLast()
	return true
}

// findIdleMoment reports whether all clients are held and no transaction is running.
func (l *loneStop) findIdleMoment() bool {
	if !l.describeWork().IsLong && l.holdEverybody() {
		return true
	}
	if l.mustGiveUp() {
		return false
	}
	l.takeLogins()
	l.s.log.Info().Dur("drain_timeout", l.timeout()).
		Msg("no other process is ready: all clients are served until open transactions, advisory locks and held cursors have ended")
	for interval := minHoldInterval; ; interval = min(2*interval, maxHoldInterval) {
		l.hold(frontend.HoldAfterLongTransaction)
		l.awaitEndOfLongWork()
		if l.mustGiveUp() {
			return false
		}
		if l.holdEverybody() {
			return true
		}
		l.nextHold = time.Now().Add(interval)
	}
}

// awaitEndOfLongWork returns when it is worth holding all clients. Until then, each client that has finished a long transaction waits for
// the others, because long transactions that overlap would otherwise never end together.
func (l *loneStop) awaitEndOfLongWork() {
	l.awaitWork(func(work frontend.Work) bool {
		untilNextHold := max(0, time.Until(l.nextHold))
		if !work.IsLong && untilNextHold == 0 {
			return true
		}
		wasNearDeadline := l.isNearDeadline
		l.checkDeadline()
		waitsInVain := work.IsLasting || work.LongestHold+untilNextHold >= maxHoldAfterLongTransaction
		// Near the deadline, those who have waited so far get one more turn. Whoever is held after that stays held.
		if work.LongestHold > 0 && !wasNearDeadline && (waitsInVain || l.isNearDeadline) {
			l.s.tree.toSessions(&frontend.ReleaseHeld{})
		}
		return false
	})
}

func (l *loneStop) checkDeadline() {
	l.isNearDeadline = l.hasAtMostLeft(maxHoldAfterLongTransaction + l.lastDrain())
}

// holdEverybody reports whether all running transactions have ended in time. The hold stays in force either way.
func (l *loneStop) holdEverybody() bool {
	if work := l.holdUntilIdle(frontend.HoldAllButHolders, maxHold); work.IsLong || l.mustGiveUp() {
		return false
	}
	return !l.holdUntilIdle(frontend.HoldEverybody, maxHoldOfHolders).IsRunning
}

// holdUntilIdle gives up early when a transaction has become long. It returns the work that is left.
func (l *loneStop) holdUntilIdle(clients frontend.HeldClients, limit time.Duration) frontend.Work {
	l.hold(clients)
	began := time.Now()
	return l.awaitWork(func(work frontend.Work) bool { return !work.IsRunning || work.IsLong || time.Since(began) >= limit })
}

// awaitWork waits until a condition holds or mustGiveUp, and returns the work at that time.
func (l *loneStop) awaitWork(isOver func(frontend.Work) bool) (work frontend.Work) {
	l.isCutShort = l.await(func() bool {
		work = l.describeWork()
		return l.mustGiveUp() || isOver(work)
	})
	return work
}

// drainLast ends the sessions. It interrupts a transaction only when drain_timeout is over, or after a further order to end.
func (l *loneStop) drainLast() {
	l.refuseLogins()
	l.s.tree.toSessions(&frontend.Drain{})
	began := time.Now()
	mayInterrupt := func() bool { return l.isCutShort || l.hasAtMostLeft(0) || !l.describeWork().IsRunning }
	l.await(func() bool { return serving(l.s) == 0 || time.Since(began) >= l.lastDrain() && mayInterrupt() })
}

// mustGiveUp reports whether the search for an idle moment is over.
func (l *loneStop) mustGiveUp() bool {
	return l.isCutShort || !l.mustServeAlone() || l.hasAtMostLeft(l.lastDrain())
}

// hasAtMostLeft reports whether no more than rest is left of drain_timeout, or of the whole shutdown.
func (l *loneStop) hasAtMostLeft(rest time.Duration) bool {
	return l.timeout()-time.Since(l.began) <= rest || l.hasAtMost(rest)
}

// describeWork takes an event loop that does not answer for one with a long transaction.
func (l *loneStop) describeWork() frontend.Work {
	ctx, cancel := context.WithTimeout(context.Background(), stopLimit)
	defer cancel()
	s := l.s
	answers, err := ask.Each(ctx, s.system, s.tree.sessions, func(reply chan<- frontend.Work) any { return &frontend.DescribeWork{Reply: reply} })
	all := frontend.Work{IsRunning: err != nil, IsLong: err != nil}
	for _, ofLoop := range answers {
		all.Add(ofLoop)
	}
	return all
}

func (p *parting) hold(clients frontend.HeldClients) {
	p.s.tree.toSessions(&frontend.Hold{Clients: clients})
}

func (p *parting) lastDrain() time.Duration { return min(maxLastDrain, p.timeout()/2) }
