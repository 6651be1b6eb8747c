// Package catalogs reads the catalogs of databases in the background, so that no client waits for a read and no client's end stops one
// (docs/dev/decisions/0053-the-catalog.md).
//
// Catalogs is the parent. It starts a reader for each Read. A reader runs on a goroutine of its own, and blocks until it is done.
// It analyses the source of users' functions, so a panic there ends only that reader.
package catalogs

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/strategy"
)

// ApplicationName is that of a reader's own connection.
const ApplicationName = "fencepost catalog"

// readerLimit bounds the life of a reader.
const readerLimit = 5 * time.Minute

// Catalogs is the parent of the readers.
type Catalogs struct {
	Dialer backend.Dialer
	Log    zerolog.Logger

	// life ends when the actor stops.
	life    context.Context
	endLife context.CancelFunc
	readers map[string]runningReader // by the ID of the actor
}

type runningReader struct {
	database string
	cancel   context.CancelFunc
}

// Props are the props of the actor. It runs on no event loop.
func Props(c *Catalogs) *actor.Props {
	return strategy.Props(func() actor.Actor { return c }, actor.WithSupervisor(strategy.Stop(c.Log)))
}

// Receive implements actor.Actor.
func (c *Catalogs) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		c.life, c.endLife = context.WithCancel(context.Background())
		c.readers = map[string]runningReader{}
	case *Read:
		c.startReader(ctx, m)
	case *Vacate:
		for _, r := range c.readers {
			if m.Which(r.database) {
				r.cancel()
			}
		}
	case *actor.Terminated:
		if r, found := c.readers[m.Who.Id]; found {
			r.cancel()
			delete(c.readers, m.Who.Id)
		}
	case *actor.Stopping:
		c.endLife()
	case *actor.Stopped, *actor.Restarting:
	default:
		c.Log.Error().Type("message_type", m).Msg("catalogs: unhandled message")
	}
}

func (c *Catalogs) startReader(ctx actor.Context, m *Read) {
	if c.life.Err() != nil { // the process is shutting down
		return
	}
	limited, cancel := context.WithTimeout(c.life, readerLimit)
	r := &reader{Read: *m, dialer: c.Dialer, log: &c.Log, ctx: limited, shutdown: c.life.Done()}
	pid := ctx.Spawn(strategy.Props(func() actor.Actor { return r }, actor.WithSupervisor(strategy.Stop(c.Log))))
	c.readers[pid.Id] = runningReader{database: m.Server.Database, cancel: cancel}
}
