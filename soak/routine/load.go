package routine

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/poll"
	"fencepost/soak/routine/pools"
	"fencepost/soak/writer"
)

// An application usually sends one request in a turn, which keeps one connection busy. Now and then it sends a burst, which
// opens more connections and leaves them idle.
const (
	meanPause     = 200 * time.Millisecond
	turnsPerBurst = 20
	burstSize     = 4
	// settlingTurns are the turn that is under way, and one for each connection of a pool that hands them out in rotation.
	settlingTurns = 1 + burstSize
)

// startLoad returns when every pool has served a request.
func (l *lab) startLoad(ctx context.Context) {
	l.say("starting the applications")
	l.applications = l.openApplications(ctx)
	ctx, cancel := context.WithCancel(ctx)
	l.stopLoad = func() {
		l.stopLeader()
		cancel()
		l.load.Wait()
	}
	for _, a := range l.applications {
		l.load.Go(func() { l.drive(ctx, a) })
		pause(ctx, meanPause) // Otherwise all pools would log in at the same instant.
	}
	if !l.options.PgBouncer {
		l.load.Go(func() { l.watchHeadlines(ctx) })
	}
	l.startCensus(ctx)
	l.startDirectClient(ctx)
	l.startWorkers(ctx)
	l.leader = l.record.addClient("leader", l.listOfHosts(), true)
	l.startLeader(ctx)
}

// drive sends requests until ctx ends.
func (l *lab) drive(ctx context.Context, a *application) {
	random := rand.New(rand.NewPCG(l.options.Seed, uint64(a.number)))
	defer l.record.endGap(a.client)
	for ctx.Err() == nil {
		if a.isSlow() {
			l.awaitTimeFor(ctx, a.client)
		}
		l.takeTurn(ctx, a, random)
		a.turns.Add(1)
		pause(ctx, time.Duration(random.Int64N(int64(2*meanPause))))
	}
}

// takeTurn sends requests at once. The application counts as served when all have ended, and one has succeeded.
func (l *lab) takeTurn(ctx context.Context, a *application, random *rand.Rand) {
	place := a.places[random.IntN(len(a.places))]
	size := a.usualRequests
	if random.IntN(turnsPerBurst) == 0 {
		size = burstSize
	}
	l.record.beginGap(a.client)
	var requests sync.WaitGroup
	var isServed atomic.Bool
	for range size {
		action := a.actions[random.IntN(len(a.actions))]
		requests.Go(func() {
			err := l.request(ctx, a, place, action)
			l.record.addRequest(a.client, err)
			if err == nil {
				isServed.Store(true)
			}
		})
	}
	requests.Wait()
	if isServed.Load() {
		l.record.endGap(a.client)
	}
}

// request enters its outcome in the ledger. A read stays there as a transaction that must have left no row.
func (l *lab) request(ctx context.Context, a *application, place int, action pools.Action) error {
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	key := l.record.book.Begin(place, a.number, 1)
	err := a.pools[place].Serve(ctx, pools.Request{Action: action, Client: key.Client, N: key.N})
	outcome := ledger.Absent
	if action == pools.Write || action == pools.Transaction {
		outcome = writer.OutcomeAtAnyServer(err, false)
	}
	l.record.book.Set(key, outcome)
	return err
}

// uninterrupted returns the context for a request, which the end of the run must not turn into a failure.
func uninterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), patience)
}

// pause returns early when ctx ends.
func pause(ctx context.Context, d time.Duration) { poll.At(time.Now().Add(d), ctx.Done()) }

// awaitTurns lets every client work for a while. A pool then has found its broken connections, so their failures count for the
// step that broke them. The slow clients would take too long, and they find a broken connection at once.
func (l *lab) awaitTurns(ctx context.Context) {
	goals := map[*client]int64{}
	for _, c := range l.record.clients {
		isRunning := !c.isBystander && !c.isStopped
		if isRunning && !c.isSlow() {
			goals[c] = c.turns.Load() + settlingTurns
		}
	}
	for c, goal := range goals {
		await(ctx, c.String()+" makes progress", func() bool { return c.turns.Load() >= goal })
	}
}
