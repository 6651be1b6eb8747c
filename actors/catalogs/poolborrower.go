package catalogs

import (
	"context"
	"errors"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/conversation"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
	"fencepost/internal/sideconn"
	"fencepost/internal/supervision"
	"fencepost/internal/wire"
)

// A reader borrows an idle connection for a short check. For a full read it waits in the pool's queue, as a client does, if the number of
// server connections has a hard limit or the server has refused the reader's own login. A pool's connection can be used only on its event
// loop. So a poolBorrower holds the connection on that loop, and passes the bytes to and from the reader.

const (
	// checkoutTimeout is how long a borrower waits in the pool's queue.
	checkoutTimeout = 30 * time.Second
	// maxUnreadBytes is how many bytes may wait for the reader before reading from the server is paused.
	maxUnreadBytes = 256 << 10
)

var (
	errNoAnswer        = errors.New("the pool has not answered")
	errNoneIdle        = errors.New("the pool has no idle connection")
	errBorrowerStopped = errors.New("internal error on a borrowed connection")
)

// borrow starts b and returns the borrowed connection, which works until ctx ends. The connection goes back to the pool when it is closed,
// or when the reader stops.
func (r *reader) borrow(ctx context.Context, self actor.Context, b *poolBorrower) (*sideconn.Conn, error) {
	deliveries := make(chan delivery, 1)
	b.deliveries = deliveries
	produce := func() actor.Actor { return selfStopping{b} }
	newMailbox := func() actor.Mailbox { return r.Pool.Loop.NewMailbox() }
	pid := self.Spawn(supervision.PropsWithBackoff(produce, actor.WithDispatcher(r.Pool.Loop), actor.WithMailbox(newMailbox)))
	root := self.ActorSystem().Root // pgconn may close the connection on another goroutine.
	// The end of ctx must not end this wait, because nobody would give back a connection that is granted later.
	select {
	case d, isRunning := <-deliveries:
		if !isRunning {
			return nil, errBorrowerStopped
		}
		if d.err != nil {
			return nil, d.err
		}
		return newBorrowedConn(ctx, func(m any) { root.Send(pid, m) }, deliveries)
	case <-time.After(2 * checkoutTimeout): // the lane has failed and lost the request
	case <-r.shutdown:
	}
	return nil, errNoAnswer
}

// selfStopping stops a poolBorrower that panics. Its parent cannot, because a reader handles no message until its read has ended, and the
// pool's clients would wait for the borrowed connection until then.
type selfStopping struct{ borrower *poolBorrower }

// Receive implements actor.Actor.
func (s selfStopping) Receive(ctx actor.Context) {
	if guard.CatchPanic(func() { s.borrower.Receive(ctx) }) != nil {
		ctx.Stop(ctx.Self())
	}
}

// poolBorrower is the actor that holds a borrowed backend for a reader, on the pool's event loop.
type poolBorrower struct {
	pool PoolRef
	// idleOnlyHost, if set, makes the borrower accept only an idle connection to that host. If it is empty, the borrower waits in the
	// pool's queue.
	idleOnlyHost string
	deliveries   chan<- delivery // closed when the borrower has stopped
	root         *actor.RootContext

	checkout  lane.Checkout
	isWaiting bool // for the lane's answer
	backend   *backend.Backend
	// nextDelivery collects the server's bytes, or the error, until the reader asks for them and so sets readerIsWaiting.
	nextDelivery    delivery
	readerIsWaiting bool
}

// Receive implements actor.Actor.
func (b *poolBorrower) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		b.root = ctx.ActorSystem().Root
		ctx.Watch(b.pool.Lane)
		b.checkOut(ctx.Self())
	case *lane.Granted:
		b.onGranted(m.Backend)
	case *lane.Refused:
		b.fail(m.Err)
	case *lane.NoneIdle:
		b.fail(errNoneIdle)
	case *actor.Terminated:
		b.fail(errNoAnswer)
	case *lane.Superseded:
		b.ServerLost(pgerr.Superseded(m.Why))
	case sendQuery:
		if b.backend != nil {
			b.backend.Conversation().NoteSent(wire.MsgQuery)
			b.backend.Write(m)
		}
	case requestBytes:
		b.readerIsWaiting = true
		b.deliver()
	case returnBackend:
		b.returnBackend()
	case *actor.Stopping:
		ctx.Unwatch(b.pool.Lane)
		if b.isWaiting && b.idleOnlyHost == "" {
			b.root.Send(b.pool.Lane, &lane.Abandon{Checkout: &b.checkout})
		}
		b.returnBackend()
	case *actor.Stopped:
		close(b.deliveries)
	}
}

// fail tells the reader that it gets no connection, unless the checkout has already been answered.
func (b *poolBorrower) fail(err error) {
	if b.isWaiting {
		b.isWaiting = false
		b.deliveries <- delivery{err: err}
	}
}

func (b *poolBorrower) checkOut(self *actor.PID) {
	b.isWaiting = true
	if b.idleOnlyHost != "" {
		b.root.Send(b.pool.Lane, &lane.Borrow{From: self, Host: b.idleOnlyHost})
		return
	}
	b.checkout = lane.Checkout{From: self, Target: b.pool.Target, IsOptional: true}
	b.checkout.Enqueued = b.pool.Loop.Clock().Now()
	b.checkout.Deadline = b.checkout.Enqueued.Add(checkoutTimeout)
	b.root.Send(b.pool.Lane, &b.checkout)
}

func (b *poolBorrower) onGranted(granted *backend.Backend) {
	switch {
	case !b.isWaiting: // The lane has stopped, and its connections are closed.
	case granted.Resting():
		b.isWaiting = false
		b.backend = granted
		granted.BeginLease(b, nil)
		b.deliveries <- delivery{}
	case b.idleOnlyHost == "": // the backend has died while the grant was on its way
		b.root.Send(b.pool.Lane, &lane.Spoiled{Backend: granted, Checkout: &b.checkout})
	default:
		b.root.Send(b.pool.Lane, &lane.Return{Backend: granted, Condition: pool.Broken})
		b.fail(errNoneIdle)
	}
}

func (b *poolBorrower) deliver() {
	if b.readerIsWaiting && (len(b.nextDelivery.bytes) > 0 || b.nextDelivery.err != nil) {
		b.deliveries <- b.nextDelivery
		b.nextDelivery.bytes = nil
		b.readerIsWaiting = false
	}
	if b.backend != nil {
		b.backend.SetHolderReady(len(b.nextDelivery.bytes) < maxUnreadBytes)
	}
}

func (b *poolBorrower) returnBackend() {
	held := b.backend
	if held == nil {
		return
	}
	b.backend = nil
	held.EndLease(backend.StateLeftByHolder{})
	condition := pool.Broken
	if b.nextDelivery.err == nil && held.Resting() {
		condition = pool.Clean
	}
	if b.idleOnlyHost != "" {
		b.root.Send(b.pool.Lane, &lane.Return{Backend: held, Condition: condition})
		return
	}
	b.root.Send(b.pool.Lane, &lane.Checkin{Backend: held, Condition: condition})
}

// ServerData implements backend.Holder.
func (b *poolBorrower) ServerData(answers conversation.Answers, _ backend.AnswerSummary) {
	b.nextDelivery.bytes = answers.AppendTo(b.nextDelivery.bytes)
	b.deliver()
}

// ServerDrained implements backend.Holder.
func (b *poolBorrower) ServerDrained() {}

// ServerLost implements backend.Holder.
func (b *poolBorrower) ServerLost(e *pgerr.Error) {
	b.nextDelivery.err = e
	b.returnBackend()
	b.deliver()
}
