package catalogs

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/eventloop"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	"fencepost/test/kit/actortest"
)

// badDialer panics for the database "panics", and hangs for any other.
type badDialer struct{ backend.Dialer }

func (badDialer) Dial(ctx context.Context, t backend.Target) (*backend.Login, error) {
	if t.Database == "panics" {
		panic(actortest.ErrInjected)
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestEveryReadEndsItsTicket(t *testing.T) {
	root := actortest.NewSystem().Root
	parent := root.Spawn(Props(&ReaderSupervisor{Dialer: badDialer{}, Log: zerolog.Nop()}))
	for _, c := range []struct {
		database string
		end      func()
		want     error
	}{
		{"panics", func() {}, errAnalysisFailed},
		{"dropped", func() {
			root.Send(parent, &CancelCatalogReads{MatchesDatabase: func(name string) bool { return name == "dropped" }})
		}, context.Canceled},
		{"last", func() { try.Must(t, root.PoisonFuture(parent).Wait()) }, context.Canceled},
	} {
		registry := catalogcache.NewRegistry(time.Hour, zerolog.Nop())
		ticket, _ := registry.GetOrCreate("main", c.database).TryBeginFetch(time.Now(), catalogcache.Need{Host: "db1"})
		root.Send(parent, &ReadRequest{Ticket: ticket, Server: backend.Target{Database: c.database}})
		c.end()
		poll.Await(t, c.database, func() bool { return registry.FailedFetches.Load() == 1 })
		if err := registry.Statuses(time.Now())[0].Err; !errors.Is(err, c.want) || ticket.Watch().LatestCatalog() != nil {
			t.Errorf("%s: %v, want %v", c.database, err, c.want)
		}
	}
}

func TestReadEndsWithItsLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loops, err := eventloop.NewGroup(eventloop.Options{Kind: eventloop.Portable, Loops: 1})
		try.Must(t, err)
		root := actortest.NewSystem().Root
		parent := root.Spawn(Props(&ReaderSupervisor{Log: zerolog.Nop()}))
		silentLane := root.Spawn(actor.PropsFromFunc(func(actor.Context) {}))
		for _, state := range []string{"stopping", "gone"} {
			registry := catalogcache.NewRegistry(time.Hour, zerolog.Nop())
			ticket, _ := registry.GetOrCreate("main", "app").TryBeginFetch(time.Now(), catalogcache.Need{Host: "db1"})
			root.Send(parent, &ReadRequest{Ticket: ticket, Pool: PoolRef{Lane: silentLane, Loop: loops.Loop(0)}, MustBorrow: true})
			synctest.Wait()
			root.Stop(silentLane)
			time.Sleep(time.Second)
			if registry.FailedFetches.Load() != 1 {
				t.Errorf("the reader still waits for a lane that was %s", state)
			}
		}
		try.Must(t, root.PoisonFuture(parent).Wait())
		loops.Stop()
		time.Sleep(2 * time.Second) // The actor system throttles dead letters with a timer.
	})
}
