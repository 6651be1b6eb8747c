package kubernetes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
	"fencepost/soak/writer"
)

// This file runs an application on each pool, with the one setting that docs/applications.md asks for. The load is light, because the node
// itself needs much of two cores.

const (
	// workTime keeps connections out of their pools most of the time, so that a pod that simply exits hits requests.
	workTime = 600 * time.Millisecond
	// psycopgWorkTime gives that pool enough requests to leave a pod within the short linger (docs/fleet.md, "Limits").
	psycopgWorkTime = 100 * time.Millisecond
	meanPause       = 200 * time.Millisecond
	requestsAtOnce  = 2
	// requestLimit is longer than a request can wait for a primary whose new address CoreDNS does not tell yet.
	requestLimit = 90 * time.Second
	// settlingRequests are enough for a pool to have found its broken connections.
	settlingRequests = 8
)

var actions = []pools.Action{pools.Read, pools.Write, pools.Transaction}

type application struct {
	name         string
	number       int // in the ledger
	pool         pools.Pool
	book         *ledger.Book
	servedInARow atomic.Int64
}

// load is the applications that are running.
type load struct {
	applications []*application
	stopping     chan struct{} // is closed to let the last requests end
	drivers      sync.WaitGroup
}

// startLoad returns when every application has made its first write.
func (l *lab) startLoad(ctx context.Context) {
	l.load = &load{stopping: make(chan struct{})}
	for i, kind := range append(slices.Clone(pools.Kinds), pools.Unpooled) {
		pool := try.Get(kind.Open(l.poolConfig(kind)))
		l.load.applications = append(l.load.applications, &application{name: kind.Name, number: i + 1, pool: pool, book: l.book})
	}
	try.To(l.load.warmUp(ctx))
	stopping := l.load.stopping
	for _, a := range l.load.applications {
		for range requestsAtOnce {
			l.load.drivers.Go(func() { a.drive(ctx, stopping, l.record) })
		}
	}
}

func (l *lab) poolConfig(kind pools.Kind) pools.Config {
	config := pools.Config{
		Login: pools.Login{
			Addrs:       []string{l.service},
			User:        appUser,
			Database:    appDatabase,
			Application: kind.Name,
			CA:          l.ca,
			Passfile:    l.passfile(),
		},
		Configured: true,
		Lifetime:   (drainLinger * 4 / 5).Truncate(time.Second), // docs/fleet.md gives 120 s for a linger of 150 s.
		Dir:        l.dir,
		WorkTime:   workTime,
	}
	if kind.Name == pools.PsycopgPool.Name {
		config.WorkTime = psycopgWorkTime
	}
	return config
}

// warmUp keeps the first requests out of the record, because their time includes the start of an interpreter.
func (l *load) warmUp(ctx context.Context) error {
	var requests errgroup.Group
	for _, a := range l.applications {
		requests.Go(func() error {
			if err := a.request(ctx, pools.Write); err != nil {
				return fmt.Errorf("first write of %s: %w", a.name, err)
			}
			return nil
		})
	}
	return requests.Wait()
}

// stopLoad waits for the requests that are under way.
func (l *lab) stopLoad() {
	if l.load == nil {
		return
	}
	close(l.load.stopping)
	l.load.drivers.Wait()
	for _, a := range l.load.applications {
		a.pool.Close()
	}
	l.load = nil
}

// drive sends one request after another. One that Ctrl-C has interrupted is not recorded.
func (a *application) drive(ctx context.Context, stopping <-chan struct{}, r *record) {
	for poll.At(time.Now().Add(meanPause/2+rand.N(meanPause)), stopping) {
		began := time.Now()
		err := a.request(ctx, actions[rand.IntN(len(actions))])
		if ctx.Err() != nil {
			return
		}
		r.addRequest(request{client: a.name, period: period{began, time.Now()}, err: err})
		if err == nil {
			a.servedInARow.Add(1)
		} else {
			a.servedInARow.Store(0)
		}
	}
}

// request enters its outcome in the ledger. A read stays there as a transaction that must have left no row.
func (a *application) request(ctx context.Context, action pools.Action) error {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	key := a.book.Begin(0, a.number, 1)
	err := a.pool.Serve(ctx, pools.Request{Action: action, Client: key.Client, N: key.N})
	if action != pools.Read {
		a.book.Set(key, writer.OutcomeAtAnyServer(err, false))
	}
	return err
}

// awaitServed waits until every application works without failures. Broken connections then count for the step that broke them.
func (l *lab) awaitServed(ctx context.Context) {
	for _, a := range l.load.applications {
		a.servedInARow.Store(0)
	}
	for _, a := range l.load.applications {
		await(ctx, patience, a.name+" is served", func() bool { return a.servedInARow.Load() >= settlingRequests })
	}
}
