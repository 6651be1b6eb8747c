package channels

import (
	"errors"
	"fmt"
	"strings"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/channels/registry"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
)

var (
	errStopped  = errors.New("the listener for this client's notifications has stopped")
	errSilent   = errors.New("the server does not answer")
	errLong     = errors.New("the server does not speak the protocol")
	errUnmarked = errors.New("the server does not notify the connection that listens (is there another pooler in between?)")
)

// listener is what listens for the clients of one pool: it holds a server connection as long as anybody wants it.
type listener struct {
	channels *Channels
	key      lane.PoolKey
	spec     *lane.PoolSpec
	registry registry.Machine
	clients  map[string]*client // by PID

	// The server connection, and how it is come by.
	attached uint64         // number of the attachment to the lane; 0: none
	lane     *actor.PID     // nil: the attachment was not answered yet
	asked    *lane.Checkout // the last
	backend  *backend.Backend
	requests []request    // sent and not answered
	silent   bool         // nothing has come since the last check
	failure  *pgerr.Error // of the request that is being answered

	roomCheck *capacityCheck // nil unless one is under way
	converter encodingConverter

	touched []*client // who has a batch

	notifications, delivered uint64
}

// client is one frontend that listens.
type client struct {
	registry.Client
	pid   *actor.PID
	batch []*Notification // of the chunk that is being read
}

// request is what the server was asked.
type request uint8

const (
	listens      request = iota // what the registry wants
	alive                       // nothing: it is to answer
	converts                    // a notification in a client's encoding
	countsPlaces                // how much room it has
)

// step executes what the registry wants.
func (l *listener) step(ev registry.Event) { l.execute(l.registry.Step(ev), nil) }

// execute executes effects. why is the error of those that refuse or end a client.
func (l *listener) execute(effects []registry.Effect, why *pgerr.Error) {
	c := l.channels
	for _, e := range effects {
		switch e := e.(type) {
		case registry.Connect:
			l.connect()
		case registry.Ask:
			l.ask(listens, l.statements(&e))
		case registry.Confirm:
			c.root.Send(pidOf(e.Client), &Listening{ID: e.ID})
		case registry.Refuse:
			c.root.Send(pidOf(e.Client), &Refused{ID: e.ID, Err: why})
			l.forget(e.Client)
		case registry.End:
			c.root.Send(pidOf(e.Client), &Missed{Err: why})
			l.forget(e.Client)
		case registry.Disconnect:
			l.giveBack(pool.Dirty)
		case registry.Bug:
			c.Log.Error().Type("event", e.Event).Str("database", l.key.Database).Msg("internal error: the registry of channels was told of an impossible event")
		}
	}
	if l.registry.Idle() && c.listeners[l.key] == l {
		l.detach()
		delete(c.listeners, l.key)
	}
}

// unlisten takes channels of a client back.
func (l *listener) unlisten(m *Unlisten) {
	c := l.clients[m.From.Id]
	switch {
	case c == nil:
		return
	case m.All:
		l.step(registry.Leave{Client: &c.Client})
	default:
		l.step(registry.Unlisten{Client: &c.Client, Channels: m.Channels})
	}
	l.forget(&c.Client)
}

// forget drops a client that listens to nothing.
func (l *listener) forget(c *registry.Client) {
	if client := c.Owner.(*client); c.Idle() && l.clients[client.pid.Id] == client {
		delete(l.clients, client.pid.Id)
	}
}

func pidOf(c *registry.Client) *actor.PID { return c.Owner.(*client).pid }

// statements is the SQL of what the server is asked. The marks come back to this very connection.
func (l *listener) statements(ask *registry.Ask) string {
	var sql strings.Builder
	for _, name := range ask.Unlisten {
		sql.WriteString("UNLISTEN " + Quote(name) + ";")
	}
	for _, name := range ask.Listen {
		sql.WriteString("LISTEN " + Quote(name) + ";")
	}
	for _, id := range ask.Marks {
		fmt.Fprintf(&sql, "NOTIFY %s, '%d';", Quote(l.channels.Mark), id)
	}
	return sql.String()
}

// Quote makes an SQL identifier of a channel's name.
func Quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func (l *listener) row() Row {
	r := Row{Pool: l.key, Channels: l.registry.Channels(), Clients: len(l.clients), Notifications: l.notifications, Delivered: l.delivered}
	if l.backend != nil {
		r.Host, r.Backend = l.backend.Host(), l.backend.ID()
	}
	return r
}
