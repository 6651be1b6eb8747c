package catalogs

import (
	"context"
	"errors"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/actors/strategy"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/side"
	"fencepost/internal/wire"
)

// A reader borrows an idle connection for a short check. Where the number of server connections has a hard limit, it takes its turn in the
// pool for any read, as a client does. A pool's connection can be used only on its event loop. So a borrower holds it there, and passes the
// bytes to and from the reader.

const (
	// checkoutLimit is how long a borrower waits in the pool's queue.
	checkoutLimit = 30 * time.Second
	// maxUnread is how many bytes may wait for the reader before the server is paused.
	maxUnread = 256 << 10
)

var (
	errNoAnswer = errors.New("the pool has not answered")
	errNoneIdle = errors.New("the pool has no idle connection")
)

// borrow starts b and returns its connection, which works until ctx ends. It goes back when it is closed, or when the reader stops.
func (r *reader) borrow(ctx context.Context, self actor.Context, b *borrower) (*side.Conn, error) {
	deliveries := make(chan delivery, 1)
	b.deliveries = deliveries
	produce := func() actor.Actor { return b }
	newMailbox := func() actor.Mailbox { return r.Pool.Loop.NewMailbox() }
	pid := self.Spawn(strategy.Props(produce, actor.WithDispatcher(r.Pool.Loop), actor.WithMailbox(newMailbox)))
	root := self.ActorSystem().Root // pgconn may close the connection on another goroutine.
	// The end of ctx must not end this wait, because nobody would give back a connection that is granted later.
	select {
	case d := <-deliveries:
		if d.err != nil {
			return nil, d.err
		}
		return newBorrowed(ctx, func(m any) { root.Send(pid, m) }, deliveries)
	case <-time.After(2 * checkoutLimit): // the lane has failed with the request
	case <-r.shutdown:
	}
	return nil, errNoAnswer
}

// borrower is the actor on the pool's event loop.
type borrower struct {
	pool Pool
	// idleAt is the host at which only an idle connection will do. If it is empty, the borrower waits in the pool's queue.
	idleAt     string
	deliveries chan<- delivery
	root       *actor.RootContext

	checkout  lane.Checkout
	isWaiting bool // for the lane's answer
	backend   *backend.Backend
	// next is what the reader gets once isAskedFor is set.
	next       delivery
	isAskedFor bool
}

// Receive implements actor.Actor.
func (b *borrower) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		b.root = ctx.ActorSystem().Root
		ctx.Watch(b.pool.Lane)
		b.checkOut(ctx.Self())
	case *lane.Granted:
		b.granted(m.Backend)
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
			b.backend.Conversation().Sent(wire.MsgQuery)
			b.backend.Write(m)
		}
	case wantBytes:
		b.isAskedFor = true
		b.deliver()
	case giveBack:
		b.giveBack()
	case *actor.Stopping:
		ctx.Unwatch(b.pool.Lane)
		if b.isWaiting && b.idleAt == "" {
			b.root.Send(b.pool.Lane, &lane.Abandon{Checkout: &b.checkout})
		}
		b.giveBack()
	}
}

// fail tells the reader that it gets no connection, unless it has had its answer.
func (b *borrower) fail(err error) {
	if b.isWaiting {
		b.isWaiting = false
		b.deliveries <- delivery{err: err}
	}
}

func (b *borrower) checkOut(self *actor.PID) {
	b.isWaiting = true
	if b.idleAt != "" {
		b.root.Send(b.pool.Lane, &lane.Borrow{From: self, Host: b.idleAt})
		return
	}
	b.checkout = lane.Checkout{From: self, Target: b.pool.Target, IsOptional: true}
	b.checkout.Enqueued = b.pool.Loop.Clock().Now()
	b.checkout.Deadline = b.checkout.Enqueued.Add(checkoutLimit)
	b.root.Send(b.pool.Lane, &b.checkout)
}

func (b *borrower) granted(granted *backend.Backend) {
	switch {
	case !b.isWaiting: // The lane has stopped, and its connections are closed.
	case granted.Resting():
		b.isWaiting = false
		b.backend = granted
		granted.Serve(b, nil)
		b.deliveries <- delivery{}
	case b.idleAt == "": // it has died while the grant was on its way
		b.root.Send(b.pool.Lane, &lane.Spoiled{Backend: granted, Checkout: &b.checkout})
	default:
		b.root.Send(b.pool.Lane, &lane.Return{Backend: granted, Condition: pool.Broken})
		b.fail(errNoneIdle)
	}
}

func (b *borrower) deliver() {
	if b.isAskedFor && (len(b.next.bytes) > 0 || b.next.err != nil) {
		b.deliveries <- b.next
		b.next.bytes = nil
		b.isAskedFor = false
	}
	if b.backend != nil {
		b.backend.ControlFlow(len(b.next.bytes) < maxUnread)
	}
}

func (b *borrower) giveBack() {
	held := b.backend
	if held == nil {
		return
	}
	b.backend = nil
	held.Release(backend.Leftovers{})
	condition := pool.Broken
	if b.next.err == nil && held.Resting() {
		condition = pool.Clean
	}
	if b.idleAt != "" {
		b.root.Send(b.pool.Lane, &lane.Return{Backend: held, Condition: condition})
		return
	}
	b.root.Send(b.pool.Lane, &lane.Checkin{Backend: held, Condition: condition})
}

// ServerData implements backend.Holder.
func (b *borrower) ServerData(answers conversation.Answers, _ backend.Seen) {
	b.next.bytes = answers.AppendTo(b.next.bytes)
	b.deliver()
}

// ServerDrained implements backend.Holder.
func (b *borrower) ServerDrained() {}

// ServerLost implements backend.Holder.
func (b *borrower) ServerLost(e *pgerr.Error) {
	b.next.err = e
	b.giveBack()
	b.deliver()
}
