package routine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
	"fencepost/soak/writer"
)

// An application usually sends one request in a turn, which keeps one connection busy. Now and then it sends a burst, which
// opens more connections and leaves them idle.
const (
	meanPause     = 200 * time.Millisecond
	turnsPerBurst = 20
	burstSize     = 4
	// settlingTurns is more than the size of any pool that hands out its connections in rotation.
	settlingTurns = 8
)

// application sends requests to one pool for each of its databases.
type application struct {
	*client
	actions []pools.Action
	places  []int // indexes of databases()
	pools   map[int]pools.Pool
}

// defaultWorkTime keeps connections out of their pools most of the time, so that a process that simply exits hits requests.
// It also sets the rate of requests. At 100 ms they saturate two slow cores, and checkouts then wait for a processor.
const defaultWorkTime = 600 * time.Millisecond

var allActions = []pools.Action{pools.Read, pools.Write, pools.Transaction}

// startLoad returns when every pool has served a request.
func (l *lab) startLoad(ctx context.Context) {
	l.say("starting the applications")
	applications := l.openApplications(ctx)
	ctx, cancel := context.WithCancel(ctx)
	l.stopLoad = func() {
		cancel()
		l.load.Wait()
	}
	for _, a := range applications {
		l.load.Go(func() { l.drive(ctx, a) })
		pause(ctx, meanPause) // The first connections have expired by now, and all pools would log in at the same instant.
	}
	if !l.options.PgBouncer {
		l.load.Go(func() { l.watchHeadlines(ctx) })
	}
	l.startCensus(ctx)
	l.startWorkers(ctx)
}

func (l *lab) openApplications(ctx context.Context) (all []*application) {
	routes := l.routes()
	for _, configured := range []bool{true, false} {
		for _, kind := range pools.Kinds {
			for _, r := range routes {
				if kind.ListsHosts || len(r.addrs) == 1 {
					a := &application{client: l.record.addClient(kind.Name, r, configured), actions: allActions, places: []int{0}}
					l.openPools(ctx, a, kind, "")
					all = append(all, a)
				}
			}
		}
	}
	for i, r := range routes {
		a := &application{client: l.record.addClient("tenants", r, true), actions: allActions}
		for place := 1 + i; place <= tenants; place += len(routes) {
			a.places = append(a.places, place)
		}
		l.openPools(ctx, a, pools.Pgxpool, "")
		all = append(all, a)
	}
	if !l.options.PgBouncer {
		a := &application{client: l.record.addClient("standby reads", routes[1], true), actions: []pools.Action{pools.Read}, places: []int{0}}
		l.openPools(ctx, a, pools.Pgxpool, "standby")
		all = append(all, a)
	}
	return all
}

// openPools also sends each pool a first request. Its time does not count, because it includes the start of an interpreter.
func (l *lab) openPools(ctx context.Context, a *application, kind pools.Kind, target string) {
	a.pools = map[int]pools.Pool{}
	for _, place := range a.places {
		login := l.login(a.String(), a.route.addrs)
		login.Database = databases()[place]
		login.Target = target
		config := pools.Config{Login: login, Configured: a.configured, Lifetime: l.lifetime(), Dir: l.dir, WorkTime: l.workTime(a, kind)}
		pool := try.Get(kind.Open(config))
		l.atClose(func() error {
			pool.Close()
			return nil
		})
		a.pools[place] = pool
		if _, err := l.request(ctx, a, place, pools.Read); err != nil {
			try.To(fmt.Errorf("first request of %s: %w", a, err))
		}
	}
}

// workTime is shorter for a psycopg_pool that checks its connections. It needs about ten requests for each of them to leave
// members that stop together without a long sleep (docs/fleet.md), and the linger here is a fraction of the usual one.
func (l *lab) workTime(a *application, kind pools.Kind) time.Duration {
	if a.configured && kind.Name == pools.PsycopgPool.Name {
		return min(l.options.WorkTime, 100*time.Millisecond)
	}
	return l.options.WorkTime
}

// drive sends requests until ctx ends.
func (l *lab) drive(ctx context.Context, a *application) {
	random := rand.New(rand.NewPCG(l.options.Seed, uint64(a.number)))
	for ctx.Err() == nil {
		place := a.places[random.IntN(len(a.places))]
		size := 1
		if random.IntN(turnsPerBurst) == 0 {
			size = burstSize
		}
		var requests sync.WaitGroup
		for range size {
			action := a.actions[random.IntN(len(a.actions))]
			requests.Go(func() {
				checkout, err := l.request(ctx, a, place, action)
				l.record.addRequest(a.client, checkout, err)
			})
		}
		requests.Wait()
		a.turns.Add(1)
		pause(ctx, time.Duration(random.Int64N(int64(2*meanPause))))
	}
}

// request enters its outcome in the ledger. A read stays there as a transaction that must have left no row.
func (l *lab) request(ctx context.Context, a *application, place int, action pools.Action) (checkout time.Duration, err error) {
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	key := l.record.book.Begin(place, a.number, 1)
	checkout, err = a.pools[place].Serve(ctx, pools.Request{Action: action, Client: key.Client, N: key.N})
	outcome := ledger.Absent
	if action != pools.Read {
		outcome = writer.OutcomeAtAnyServer(err, false)
	}
	l.record.book.Set(key, outcome)
	return checkout, err
}

// uninterrupted returns the context for a request, which the end of the run must not turn into a failure.
func uninterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), patience)
}

// pause returns early when ctx ends.
func pause(ctx context.Context, d time.Duration) { poll.At(time.Now().Add(d), ctx.Done()) }

// awaitTurns lets every client work for a while. A pool then has found its broken connections, so their failures count for the
// step that broke them.
func (l *lab) awaitTurns(ctx context.Context) {
	goals := map[*client]int64{}
	for _, c := range l.record.clients {
		if !c.isBystander {
			goals[c] = c.turns.Load() + settlingTurns
		}
	}
	for c, goal := range goals {
		await(ctx, c.String()+" makes progress", func() bool { return c.turns.Load() >= goal })
	}
}
