// Package catalogs reads the catalogs of databases in the background, so that a client normally does not wait for a read, and no client's
// disconnect stops a read (docs/dev/decisions/0053-the-catalog.md).
//
// ReaderSupervisor is the parent actor. It starts a reader for each ReadRequest. A reader runs on a goroutine of its own, and blocks until
// it is done. The reader also analyses the source of users' functions, so a panic in that analysis ends only the reader.
package catalogs

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/internal/supervision"
)

// ApplicationName is the application_name of a connection that a reader opens for itself.
const ApplicationName = "fencepost catalog"

// readerTimeout bounds the life of a reader, the actor that reads one database's catalog.
const readerTimeout = 5 * time.Minute

// ReaderSupervisor is the actor that starts and supervises the readers, each of which reads one database's catalog.
type ReaderSupervisor struct {
	Dialer backend.Dialer
	Log    zerolog.Logger

	// lifetime ends when the actor stops.
	lifetime       context.Context
	cancelLifetime context.CancelFunc
	readers        map[string]runningReader // by the reader's actor ID
}

type runningReader struct {
	database string
	cancel   context.CancelFunc
}

// Props returns the props of the ReaderSupervisor actor, which does not run on an event loop.
func Props(c *ReaderSupervisor) *actor.Props {
	return supervision.PropsWithBackoff(func() actor.Actor { return c }, actor.WithSupervisor(supervision.StopStrategy(c.Log)))
}

// Receive implements actor.Actor.
func (c *ReaderSupervisor) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		c.lifetime, c.cancelLifetime = context.WithCancel(context.Background())
		c.readers = map[string]runningReader{}
	case *ReadRequest:
		c.startReader(ctx, m)
	case *CancelCatalogReads:
		for _, r := range c.readers {
			if m.MatchesDatabase(r.database) {
				r.cancel()
			}
		}
	case *actor.Terminated:
		if r, found := c.readers[m.Who.Id]; found {
			r.cancel()
			delete(c.readers, m.Who.Id)
		}
	case *actor.Stopping:
		c.cancelLifetime()
	case *actor.Stopped, *actor.Restarting:
	default:
		c.Log.Error().Type("message_type", m).Msg("catalogs: unhandled message")
	}
}

func (c *ReaderSupervisor) startReader(ctx actor.Context, m *ReadRequest) {
	if c.lifetime.Err() != nil { // the process is shutting down
		return
	}
	limited, cancel := context.WithTimeout(c.lifetime, readerTimeout)
	r := &reader{ReadRequest: *m, dialer: c.Dialer, log: &c.Log, ctx: limited, shutdown: c.lifetime.Done()}
	pid := ctx.Spawn(supervision.PropsWithBackoff(func() actor.Actor { return r }, actor.WithSupervisor(supervision.StopStrategy(c.Log))))
	c.readers[pid.Id] = runningReader{database: m.Server.Database, cancel: cancel}
}
