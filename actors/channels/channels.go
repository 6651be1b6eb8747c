// Package channels lets clients LISTEN although they share server connections: one connection of its own, to the primary,
// listens to all that the clients of a pool want to hear of, and what comes is handed to those who asked for it.
//
//	frontend -- Listen --> Channels -- Checkout --> the lane of lane.PoolKey.Listening()
//	frontend <-- Listening, Notified, Missed -- Channels <-- socket -- backend
//
// Channels is one actor, on the loop of its lanes, so that it can hold server connections (backend.Holder). It has a listener
// for each pool with clients that listen; who listens to what, and what the server is told, is decided by package registry.
// The connection is a lease like any other: the lane finds the primary, has it prove itself, and says when it is the primary no
// more. Decision record 0012.
package channels

import (
	"errors"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/channels/registry"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/supervision"
)

// checkEvery is how often each connection must show that it is alive: one on which nothing comes looks like one that is dead.
const checkEvery = 5 * time.Second

// Channels is the actor.
type Channels struct {
	Lanes *actor.PID // the Lanes of Loop
	Loop  eventloop.Loop
	Mark  string // the channel of the marks; nobody else may use it
	Log   zerolog.Logger

	root      *actor.RootContext
	self      *actor.PID
	listeners map[lane.PoolKey]*listener // by the clients' pool
	asked     map[uint64]*listener       // by the number of what its lane was asked
	req       uint64
	timer     eventloop.Timer
}

// Props are the props of a Channels actor.
func Props(c *Channels) *actor.Props {
	return supervision.PropsWithBackoff(func() actor.Actor { return c }, actor.WithDispatcher(c.Loop),
		actor.WithMailbox(func() actor.Mailbox { return c.Loop.NewMailbox() }))
}

// Receive implements actor.Actor.
func (c *Channels) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *Listen:
		c.listen(m)
	case *Unlisten:
		if l := c.listeners[m.Pool]; l != nil {
			l.unlisten(m)
		}
	case *Convert:
		c.convertNotifications(m)
	case *lane.Attached:
		if l := c.answered(m.Req); l != nil {
			l.lane = m.Lane.PID
			l.checkout()
		}
	case *lane.AttachRefused:
		if l := c.answered(m.Req); l != nil {
			l.detach()
			l.unreachable(m.Err)
		}
	case *lane.Granted:
		c.granted(m)
	case *lane.Refused:
		if l := c.answered(m.Req); l != nil {
			l.unreachable(m.Err)
		}
	case *lane.Superseded:
		for _, l := range c.listeners {
			if l.backend == m.Backend {
				l.cut(errors.New(m.Why))
			}
		}
	case tick:
		c.tick()
	case *Describe:
		rows := make([]Row, 0, len(c.listeners))
		for _, l := range c.listeners {
			rows = append(rows, l.row())
		}
		m.Reply <- rows
	case *actor.Started:
		c.start(ctx)
	case *actor.Stopping, *actor.Restarting:
		c.stop()
	case *actor.Stopped, *actor.Terminated:
	default:
		c.Log.Error().Type("message_type", m).Msg("channels: unhandled message")
	}
}

// ReceiveWhileDown implements supervision.DowntimeResponder.
func (c *Channels) ReceiveWhileDown(ctx actor.Context) (keep bool) {
	switch m := ctx.Message().(type) {
	case *Listen:
		ctx.Send(m.From, &Missed{Err: pgerr.NotificationsMissed(errStopped)})
	case *Convert, *Unlisten, *Describe:
		c.Receive(ctx) // They find no listener.
	default:
		return true
	}
	return false
}

func (c *Channels) start(ctx actor.Context) {
	c.root, c.self = ctx.ActorSystem().Root, ctx.Self()
	c.listeners, c.asked = map[lane.PoolKey]*listener{}, map[uint64]*listener{}
	c.timer.Fire = func() { c.root.Send(c.self, tick{}) }
}

// stop tells every client: the actor ends, or has failed and begins anew with nothing.
func (c *Channels) stop() {
	c.Loop.StopTimer(&c.timer)
	for _, l := range c.listeners {
		for _, client := range l.clients {
			c.root.Send(client.pid, &Missed{Err: pgerr.NotificationsMissed(errStopped)})
		}
		l.giveBack(pool.Broken)
		l.detach()
	}
	c.listeners, c.asked = nil, nil
}

func (c *Channels) listen(m *Listen) {
	l := c.listeners[m.Pool]
	if l == nil {
		l = &listener{channels: c, key: m.Pool, clients: map[string]*client{}}
		c.listeners[m.Pool] = l
	}
	l.spec = m.Spec
	to := l.clients[m.From.Id]
	if to == nil {
		to = &client{pid: m.From}
		to.Owner = to
		l.clients[m.From.Id] = to
	}
	l.step(registry.Listen{Client: &to.Client, Channels: m.Channels, ID: m.ID})
	if !c.timer.Armed() {
		c.Loop.SetTimer(&c.timer, checkEvery)
	}
}

// next is a number for a question to a lane.
func (c *Channels) next(l *listener) uint64 {
	c.req++
	c.asked[c.req] = l
	return c.req
}

// answered is who has asked; nil if it is gone.
func (c *Channels) answered(req uint64) *listener {
	l := c.asked[req]
	delete(c.asked, req)
	return l
}

func (c *Channels) tick() {
	for _, l := range c.listeners {
		l.converter.cache = nil // Clients ask for the same conversion at nearly the same time.
		l.check()
	}
	if len(c.listeners) > 0 {
		c.Loop.SetTimer(&c.timer, checkEvery)
	}
}
