package orders

import (
	"context"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/lane"
	"fencepost/internal/guard"
)

// pollInterval is how often PAUSE and WAIT_CLOSE look.
const pollInterval = 50 * time.Millisecond

// Reconnect is RECONNECT: the server connections of a database, or with "" of all, close when they are released.
func (x *Command) Reconnect(db string) error {
	var replies []chan int
	guard.Locked(&x.o.mu, func() { replies = x.o.control(lane.Reconnect, db) })
	return x.settled(replies)
}

// WaitClose is WAIT_CLOSE: it returns when those connections are closed.
func (x *Command) WaitClose(db string) error {
	return x.until(lane.Reconnect, db, excuseNone)
}

// control sends a verb to the lanes of all loops, without waiting. o.mu is held, so that loops see verbs in the order in
// which the console decided them.
func (o *Orders) control(verb lane.Verb, database string) []chan int {
	return ask.Send(o.ops.System(), o.ops.Lanes(), func(r chan<- int) any {
		return &lane.Control{Verb: verb, Database: database, Reply: r}
	})
}

// settled waits until the loops have done what control asked for.
func (x *Command) settled(replies []chan int) error {
	ctx, cancel := x.limited()
	defer cancel()
	_, err := ask.Collect(ctx, replies)
	return err
}

// until returns when no lane of the database has anything left that verb waits for, when check fails, or when the
// session or the process ends. It has no other limit: a transaction may take as long as it likes. check says how many of the
// connections that were just counted may stay.
func (x *Command) until(verb lane.Verb, database string, check func() (excused int, err error)) error {
	x.barrier()
	for {
		ctx, cancel := x.limited()
		counts, err := ask.Each(ctx, x.ops.System(), x.ops.Lanes(), func(r chan<- int) any {
			return &lane.Quiet{Wait: verb, Database: database, Reply: r}
		})
		cancel()
		left := 0
		for _, n := range counts {
			left += n
		}
		excused, failure := check()
		// A loop that does not answer has not come to rest.
		quiet := err == nil && left <= excused
		if failure != nil || quiet {
			return failure
		}
		select {
		case <-x.ctx.Done():
			return context.Cause(x.ctx)
		case <-time.After(pollInterval):
		}
		if x.caller.Gone() {
			return errClientGone
		}
	}
}

func excuseNone() (int, error) { return 0, nil }

// barrier waits until every loop has run what was queued there: lanes hand a verb on to each lane by message, and only a
// lane that has it counts right.
func (x *Command) barrier() {
	ctx, cancel := x.limited()
	defer cancel()
	passed := make(chan struct{}, len(x.ops.Loops()))
	n := 0
	for _, l := range x.ops.Loops() {
		if l.Post(func() { passed <- struct{}{} }) {
			n++
		}
	}
	for ; n > 0; n-- {
		select {
		case <-passed:
		case <-ctx.Done():
			return
		}
	}
}
