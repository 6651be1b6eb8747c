package orders

import (
	"context"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/lane"
	"fencepost/internal/guard"
)

// pollInterval is how often PAUSE, KILL and WAIT_CLOSE check whether the server connections have closed.
const pollInterval = 50 * time.Millisecond

// ReconnectServers runs RECONNECT. The server connections of db, or of all databases if db is "", close when they are released.
func (x *Command) ReconnectServers(db string) error {
	var replies []chan int
	guard.WithLock(&x.orders.mu, func() { replies = x.orders.sendToLanes(lane.Reconnect, db) })
	return x.awaitLoopReplies(replies)
}

// WaitClose runs WAIT_CLOSE. It returns when the server connections of db that are marked for closing, as by RECONNECT, have closed.
func (x *Command) WaitClose(db string) error {
	return x.awaitConnectionsClosed(lane.Reconnect, db, allowNoneToRemain)
}

// sendToLanes sends a verb, which is a command such as PAUSE, to the lanes of all event loops. It returns their reply channels without
// waiting. For every verb but lane.Kill the caller holds o.mu, so that the loops see the verbs in the order in which the console decided
// them.
func (o *Orders) sendToLanes(verb lane.Verb, database string) []chan int {
	return ask.SendToEach(o.ops.System(), o.ops.Lanes(), func(r chan<- int) any {
		return &lane.Control{Verb: verb, Database: database, Reply: r}
	})
}

// awaitLoopReplies waits until every event loop has confirmed a message, such as a verb from sendToLanes. It waits for ask.LocalTimeout at
// most.
func (x *Command) awaitLoopReplies(replies []chan int) error {
	ctx, cancel := x.withAskTimeout()
	defer cancel()
	_, err := ask.CollectReplies(ctx, replies)
	return err
}

// awaitConnectionsClosed polls the database's lanes until the connections that verb waits for are gone (see lane.Quiet). It has no time
// limit of its own, so a transaction may take any time. It returns early if the command's context or the console session ends.
//
// The function check is called after each count. It returns how many of the counted connections may stay open, or an error that ends the
// wait.
func (x *Command) awaitConnectionsClosed(verb lane.Verb, database string, check func() (excused int, err error)) error {
	x.flushLoopQueues()
	for {
		ctx, cancel := x.withAskTimeout()
		counts, err := ask.ActorOnEachLoop(ctx, x.ops.System(), x.ops.Lanes(), func(r chan<- int) any {
			return &lane.Quiet{Wait: verb, Database: database, Reply: r}
		})
		cancel()
		left := 0
		for _, n := range counts {
			left += n
		}
		excused, failure := check()
		// An event loop that does not answer may still have busy connections.
		quiet := err == nil && left <= excused
		if failure != nil || quiet {
			return failure
		}
		select {
		case <-x.ctx.Done():
			return context.Cause(x.ctx)
		case <-time.After(pollInterval):
		}
		if x.caller.HasDisconnected() {
			return errClientGone
		}
	}
}

func allowNoneToRemain() (int, error) { return 0, nil }

// flushLoopQueues waits, for ask.LocalTimeout at most, until every event loop has run the work that is already queued on it. A command such
// as PAUSE (a lane.Verb) reaches each lane as a message from the lanes' parent, and a lane counts its connections correctly only after it
// has received that message.
func (x *Command) flushLoopQueues() {
	ctx, cancel := x.withAskTimeout()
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
