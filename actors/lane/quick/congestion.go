// Package quick decides who may overtake in a pool that slow transactions have filled (quick_pool_size). It is pure.
// docs/dev/decisions/0095-quick-transactions.md has the reasons for the rules.
//
// A Congestion is what all event loops know of a pool's transactions while the pool is congested. A Shortlist has those waiters of one
// loop that may overtake. A kind of transaction has one of these standings:
//
//	Untried  --one of them begins--------------> Ordinary
//	Ordinary --it ends within Slow-------------> Quick
//	Ordinary --it ends later-------------------> Untried
//	Quick    --while one has run for Slow------> Ordinary
//	Quick    --the second in a row ends later--> Untried
package quick

import (
	"slices"
	"time"

	"fencepost/internal/mono"
)

const (
	// Slow is the duration from which a transaction is slow. A wait of this length makes a pool congested.
	Slow = 100 * time.Millisecond
	// maxLoan bounds how long a connection serves quick clients first after a slow transaction.
	maxLoan = time.Second
	// newestFirstFor is how long the newest waiter goes first after a client has given up.
	newestFirstFor = time.Second
)

// Standing says whether a waiter may overtake.
type Standing uint8

// The standings.
const (
	Ordinary Standing = iota // it waits for its turn
	Untried                  // nothing is known of its kind, so it may overtake on trial
	Quick
)

func (s Standing) String() string { return [...]string{"ordinary", "untried", "quick"}[s] }

// Run is the use of a connection by one transaction. Its memory belongs to the caller, and its fields to the Congestion from Begin to End.
type Run struct {
	Kind              Kind
	Enqueued, Started mono.Time
	// Overtook says that it was served as a quick client. IsTrial says that nothing was known of its kind then.
	Overtook, IsTrial bool
	// IsUnqueued says that its request was not seen in the queue. It may only prepare its statement, so it proves nothing by being quick.
	IsUnqueued bool
	// Shown is the Kind.Statement that the holder has shown since, or 0. A transaction can get its connection before its first statement.
	Shown uint64
	// Number is for the caller.
	Number uint32

	wasGivenUp bool
}

// mayBe reports whether a waiter may be about to do what the run does.
func (r *Run) mayBe(waiting Kind) bool {
	mayHaveSameStatement := waiting.Statement == 0 || waiting.Statement == r.Kind.Statement || waiting.Statement == r.Shown
	return waiting.Application == r.Kind.Application && mayHaveSameStatement
}

// Congestion lasts as long as its pool is congested, because older proof would admit statements that a lock now blocks. The zero value
// is ready for use.
type Congestion struct {
	proofs proofs
	runs   []*Run
	trials int

	gaveUpAt mono.Time
	// patience is after how long the last client has given up.
	patience time.Duration
}

// Judge returns the present standing of a kind.
func (c *Congestion) Judge(now mono.Time, kind Kind) Standing {
	if kind.IsPing {
		return Quick
	}
	isProven := c.proofs.has(kind)
	for _, run := range c.runs {
		if run.mayBe(kind) && (!isProven || now.Sub(run.Started) >= Slow) {
			return Ordinary
		}
	}
	if isProven {
		return Quick
	}
	return Untried
}

// Begin notes a transaction that has a connection. Those that had one before the congestion must be noted too.
func (c *Congestion) Begin(run *Run) {
	c.runs = append(c.runs, run)
	if run.IsTrial {
		c.trials++
	}
}

// End notes that the connection of a run is free or gone. isComplete says that the server has answered the whole transaction. The result
// is the time until which that connection serves quick clients first, or 0.
func (c *Congestion) End(now mono.Time, run *Run, isComplete bool) (lentUntil mono.Time) {
	c.Forget(run)
	held := now.Sub(run.Started)
	if held < Slow {
		if isComplete && !run.wasGivenUp && !run.IsUnqueued {
			c.proofs.noteQuick(run.Kind)
		}
		return 0
	}
	c.proofs.noteSlow(run.Kind)
	if run.Overtook {
		return 0
	}
	// The loan is no longer than the transaction was, so slow clients keep half of each connection's time.
	return now.Add(min(held, maxLoan))
}

// EndTrial lets other kinds be tried while a run goes on. Its own kind still waits.
func (c *Congestion) EndTrial(run *Run) {
	if run.IsTrial {
		run.IsTrial = false
		c.trials--
	}
}

// Forget is End for a run from which nothing can be learnt.
func (c *Congestion) Forget(run *Run) {
	at := slices.Index(c.runs, run)
	if at < 0 {
		return
	}
	c.runs = slices.Delete(c.runs, at, at+1)
	if run.IsTrial {
		c.trials--
	}
}

// GaveUpWaiting notes that a client has cancelled or left in the queue.
func (c *Congestion) GaveUpWaiting(now, enqueued mono.Time) {
	if now.Sub(enqueued) >= Slow {
		c.gaveUpAt = now
		c.patience = now.Sub(enqueued)
	}
}

// GaveUpRunning notes that a client has cancelled or left during its run. The queue is to blame only if it had waited long for that.
func (c *Congestion) GaveUpRunning(now mono.Time, run *Run) {
	if !run.wasGivenUp && run.Started.Sub(run.Enqueued) >= Slow {
		c.GaveUpWaiting(now, run.Enqueued)
	}
	run.wasGivenUp = true
}

// IsDoomed reports whether a waiter would probably give up before its answer, so that the newest should go first. One that has outlasted
// the others by half is patient, and must not starve.
func (c *Congestion) IsDoomed(now, enqueued mono.Time) bool {
	return now.Sub(c.gaveUpAt) < newestFirstFor && now.Sub(enqueued) < c.patience*3/2
}

// MayReorder reports whether the connections of pool_size may pass over the oldest waiter. They must not drive it into waitLimit, which
// is query_wait_timeout, or 0 for none.
func MayReorder(now, oldest mono.Time, waitLimit time.Duration) bool {
	return waitLimit == 0 || now.Sub(oldest) < waitLimit/2
}
