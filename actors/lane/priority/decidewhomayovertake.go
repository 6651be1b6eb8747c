// Package priority decides which waiters may overtake in a pool that slow transactions have filled (quick_pool_size). It is pure.
// docs/dev/decisions/0095-quick-transactions.md has the reasons for the rules.
//
// A Congestion is what all event loops know of a pool's transactions while the pool is congested. A CandidateList holds the waiters of one
// loop that may overtake. Each TransactionKind has an OvertakeClass, which changes as transactions of that kind run:
//
//	Untried  --a transaction begins-------------------> Ordinary
//	Ordinary --it ends within SlowThreshold-----------> Quick
//	Ordinary --it is slow when it ends----------------> Untried
//	Quick    --while one has run for SlowThreshold----> Ordinary
//	Quick    --the second slow one in a row ends------> Untried
package priority

import (
	"slices"
	"time"

	"fencepost/internal/monotime"
)

const (
	// SlowThreshold is the duration from which a transaction is slow. A wait of this length makes a pool congested.
	SlowThreshold = 100 * time.Millisecond
	// maxQuickFirstTime bounds how long a connection serves quick clients first after a slow transaction.
	maxQuickFirstTime = time.Second
	// newestFirstFor is how long the newest waiter goes first after a client has given up.
	newestFirstFor = time.Second
)

// OvertakeClass says whether a waiting client may get a connection before the clients that have waited longer.
type OvertakeClass uint8

// The classes.
const (
	Ordinary OvertakeClass = iota // the waiter waits for its turn
	Untried                       // nothing is known of the waiter's kind, so it may overtake on trial
	Quick
)

func (s OvertakeClass) String() string { return [...]string{"ordinary", "untried", "quick"}[s] }

// TransactionRun is the use of a connection by one transaction. Its memory belongs to the caller. Its fields belong to the Congestion from
// BeginRun to EndRun.
type TransactionRun struct {
	Kind              TransactionKind
	Enqueued, Started monotime.Time
	// Overtook is true if the transaction was served as a quick client. IsTrial is true if nothing was known of its kind at that time,
	// until AllowOtherTrials clears it.
	Overtook, IsTrial bool
	// WasNotQueued is true if the transaction's request was not seen in the queue. The request may only prepare its statement, so finishing
	// quickly proves nothing about its kind.
	WasNotQueued bool
	// CurrentStatement is the TransactionKind.StatementHash that the client has shown since the run began, or 0. A transaction can get its
	// connection before it sends its first statement.
	CurrentStatement uint64
	// NumberInLease tells the transactions of one lease apart. Only the caller uses it.
	NumberInLease uint32

	wasGivenUp bool
}

// mayMatch reports whether a waiting transaction of the given kind may be about to run the same statement as r, from the same application.
func (r *TransactionRun) mayMatch(waiting TransactionKind) bool {
	mayHaveSameStatement := waiting.StatementHash == 0 || waiting.StatementHash == r.Kind.StatementHash || waiting.StatementHash == r.CurrentStatement
	return waiting.ApplicationHash == r.Kind.ApplicationHash && mayHaveSameStatement
}

// Congestion records which kinds of transactions have proved quick, and which transactions are running. It lasts only as long as its pool
// is congested, because older measurements would admit statements that a lock has since come to block. The zero value is ready for use.
type Congestion struct {
	quickKinds    quickKindSet
	runs          []*TransactionRun
	runningTrials int

	gaveUpAt monotime.Time
	// lastGiveUpWait is how long the last client that gave up had waited.
	lastGiveUpWait time.Duration
}

// Classify returns the present OvertakeClass of a kind of transaction.
func (c *Congestion) Classify(now monotime.Time, kind TransactionKind) OvertakeClass {
	if kind.IsPing {
		return Quick
	}
	isProven := c.quickKinds.has(kind)
	for _, run := range c.runs {
		if run.mayMatch(kind) && (!isProven || now.Sub(run.Started) >= SlowThreshold) {
			return Ordinary
		}
	}
	if isProven {
		return Quick
	}
	return Untried
}

// BeginRun records that a transaction is running on a connection. It must also be called for transactions that got their connection before
// the congestion began.
func (c *Congestion) BeginRun(run *TransactionRun) {
	c.runs = append(c.runs, run)
	if run.IsTrial {
		c.runningTrials++
	}
}

// EndRun records that a transaction's connection is free or gone. isComplete says that the server has answered the whole transaction. The
// result is the time until which that connection serves clients with quick transactions first, or 0.
func (c *Congestion) EndRun(now monotime.Time, run *TransactionRun, isComplete bool) (quickFirstUntil monotime.Time) {
	c.ForgetRun(run)
	held := now.Sub(run.Started)
	if held < SlowThreshold {
		if isComplete && !run.wasGivenUp && !run.WasNotQueued {
			c.quickKinds.noteQuick(run.Kind)
		}
		return 0
	}
	c.quickKinds.noteSlow(run.Kind)
	if run.Overtook {
		return 0
	}
	// The connection prefers quick clients for no longer than the transaction took, so slow clients keep half of each connection's time.
	return now.Add(min(held, maxQuickFirstTime))
}

// AllowOtherTrials stops counting a running transaction as a trial, so that the next trial can begin. A trial is a transaction that
// overtakes although its kind's duration is unknown, and only one runs at a time. Transactions of the same kind as run still wait.
func (c *Congestion) AllowOtherTrials(run *TransactionRun) {
	if run.IsTrial {
		run.IsTrial = false
		c.runningTrials--
	}
}

// ForgetRun removes a transaction from the running ones. Call it instead of EndRun if the transaction's duration says nothing about other
// transactions of its kind.
func (c *Congestion) ForgetRun(run *TransactionRun) {
	at := slices.Index(c.runs, run)
	if at < 0 {
		return
	}
	c.runs = slices.Delete(c.runs, at, at+1)
	if run.IsTrial {
		c.runningTrials--
	}
}

// NoteGaveUpWaiting records that a client has cancelled or disconnected while it was in the queue. It ignores a client that had waited for
// less than SlowThreshold.
func (c *Congestion) NoteGaveUpWaiting(now, enqueued monotime.Time) {
	if now.Sub(enqueued) >= SlowThreshold {
		c.gaveUpAt = now
		c.lastGiveUpWait = now.Sub(enqueued)
	}
}

// NoteGaveUpRunning records that a client has cancelled or disconnected during its run. That is blamed on the queue only if the client had
// waited at least SlowThreshold for its connection.
func (c *Congestion) NoteGaveUpRunning(now monotime.Time, run *TransactionRun) {
	if !run.wasGivenUp && run.Started.Sub(run.Enqueued) >= SlowThreshold {
		c.NoteGaveUpWaiting(now, run.Enqueued)
	}
	run.wasGivenUp = true
}

// IsLikelyToGiveUp reports whether a waiter would probably give up before it gets its answer, so that the newest waiter should go first. A
// waiter that has waited one and a half times as long as the last client that gave up is patient, and must not starve.
func (c *Congestion) IsLikelyToGiveUp(now, enqueued monotime.Time) bool {
	return now.Sub(c.gaveUpAt) < newestFirstFor && now.Sub(enqueued) < c.lastGiveUpWait*3/2
}

// MayReorder reports whether the pool's regular connections (pool_size) may serve other waiters before the oldest one. That is allowed
// until the oldest has waited for half of waitLimit, because reordering must not make it time out. waitLimit is query_wait_timeout, or 0
// for none.
func MayReorder(now, oldest monotime.Time, waitLimit time.Duration) bool {
	return waitLimit == 0 || now.Sub(oldest) < waitLimit/2
}
