package twins

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// With quick_pool_size, a script runs in a jam: the pool's crowd takes all free connections, and keeps them from step to step. The first
// step that waits makes the pool congested. From then on steps overtake, and pings and BEGIN need no connection of the pool. When a step may
// not overtake, the crowd commits. So timing decides how a step is served, but never what its right answer is.

// congested is the setting with which a script runs in a jam.
const congested = "quick_pool_size=1"

const (
	// maxJams keeps a script short, because each jam begins with a wait of 100 to 200 ms.
	maxJams = 3
	// jamCheck is how often a step that is under way is checked for being stuck.
	jamCheck = 10 * time.Millisecond
	// pingPatience is how long a ping may wait, since Fencepost checks the server before it answers one.
	pingPatience = 100 * time.Millisecond
)

// jam is the state of the crowd's transactions during one script.
type jam struct {
	taken atomic.Int64 // how many clients of the crowd are in one
	begun int          // how many jams the script has had
}

// Congestion counts what has happened in jams.
type Congestion struct {
	Scripts    int
	Overtook   int // connections that went to quick clients
	Pings      int // pings between transactions that were answered without a connection of the pool
	OtherPings int // the same in the scripts without quick_pool_size
}

// Add adds the counts of another script.
func (c *Congestion) Add(other Congestion) {
	c.Scripts += other.Scripts
	c.Overtook += other.Overtook
	c.Pings += other.Pings
	c.OtherPings += other.OtherPings
}

func (c Congestion) String() string {
	return fmt.Sprintf("%d scripts in a congested pool: %d requests overtook, %d pings needed no connection of the pool (and %d in other scripts)",
		c.Scripts, c.Overtook, c.Pings, c.OtherPings)
}

// The counters of Fencepost from which a Congestion is made.
const (
	assignments      = "fencepost_pool_assignments_total"
	quickAssignments = "fencepost_pool_quick_assignments_total"
)

// growth returns by how much a counter grows during a call.
func (r *Rig) growth(ctx context.Context, counter string, during func() error) (_ int, err error) {
	defer try.Catch(&err)
	before := try.Get(r.fencepost.Metrics(ctx)).Sum(counter)
	try.To(during())
	return int(try.Get(r.fencepost.Metrics(ctx)).Sum(counter) - before), nil
}

// playInJam is play with quick_pool_size.
func (r *recorder) playInJam(ctx context.Context, steps []Step) (err error) {
	defer try.Catch(&err)
	r.congestion.Scripts = 1
	r.congestion.Overtook = try.Get(r.growth(ctx, quickAssignments, func() error { return r.play(ctx, steps, r.stepInJam) }))
	try.To(r.endJam())
	_, err = r.console.Run(ctx, "RECONNECT "+poolName(r.Pool)) // The next script could not level the extra connections.
	return err
}

func (r *recorder) stepInJam(ctx context.Context, step Step) (err error) {
	defer try.Catch(&err)
	if step.Contested { // The crowd is needed as its rivals.
		try.To(r.endJam())
		return r.step(ctx, step)
	}
	try.To(r.fillJam())
	if r.jam.taken.Load() == 0 {
		return r.step(ctx, step)
	}
	if r.isCrowdedPing(step) {
		return r.pingWithoutExtra(ctx, step)
	}
	return r.watchedStep(ctx, step)
}

func (r *recorder) isCrowdedPing(step Step) bool {
	return step.BeginsWithPing && step.Crowded && r.clients[step.Client] != nil
}

// pingWithoutExtra has the crowd take the extra connection too, because a ping would otherwise simply run there.
func (r *recorder) pingWithoutExtra(ctx context.Context, step Step) (err error) {
	defer try.Catch(&err)
	try.To(r.rest(ctx))
	if try.Get(r.activeConnections(ctx)) > r.Pool || r.jam.taken.Load() < int64(r.Pool) {
		return r.countedPing(ctx, step)
	}
	last := r.crowds[r.Pool][r.Pool:]
	// It must be of another kind than the rest of the crowd in order to overtake.
	try.To(r.watched(ctx, jamCheck, func() error { return r.commandEach(last, "BEGIN; SHOW ssl") }))
	if r.jam.taken.Load() == 0 {
		try.To(r.commandEach(last, "COMMIT"))
		return r.step(ctx, step)
	}
	r.jam.taken.Add(1)
	try.To(r.countedPing(ctx, step))
	if r.jam.taken.Load() == 0 {
		return nil
	}
	r.jam.taken.Add(-1)
	return r.commandEach(last, "COMMIT")
}

// stepInFreePool is for the arms without quick_pool_size. There a jam lasts only for one ping.
func (r *recorder) stepInFreePool(ctx context.Context, step Step) (err error) {
	defer try.Catch(&err)
	if !r.isCrowdedPing(step) {
		return r.step(ctx, step)
	}
	try.To(r.rest(ctx))
	free := max(0, r.Pool-try.Get(r.activeConnections(ctx)))
	r.jam.taken.Store(int64(free))
	try.To(r.crowd(r.Pool, free, occupyingBegin))
	try.To(r.countedPing(ctx, step))
	return r.endJam()
}

// activeConnections can be fewer than the clients in transactions, because a BEGIN may be deferred.
func (r *recorder) activeConnections(ctx context.Context) (int, error) {
	pool, err := r.pool(ctx, r.Pool)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(pool["sv_active"])
}

// countedPing counts a ping if its client neither had a server connection nor got one. The pool must be at rest.
func (r *recorder) countedPing(ctx context.Context, step Step) error {
	if r.clients[step.Client].mayKeepConnection() {
		return r.watchedStep(ctx, step)
	}
	assigned, err := r.growth(ctx, assignments, func() error { return r.watchedStep(ctx, step) })
	switch {
	case err != nil || assigned > 0:
	case r.isCongested:
		r.congestion.Pings++
	default:
		r.congestion.OtherPings++
	}
	return err
}

// fillJam has the crowd take the connections that no client of the script can have.
func (r *recorder) fillJam() error {
	held, _ := holders(r.clients, outside)
	taken := int(r.jam.taken.Load())
	isOver := taken == 0 && r.jam.begun == maxJams
	if isOver || taken+held >= r.Pool {
		return nil
	}
	if taken == 0 {
		r.jam.begun++
	}
	r.jam.taken.Store(int64(r.Pool - held))
	return r.commandEach(r.crowds[r.Pool][taken:r.Pool-held], occupyingBegin)
}

func (r *recorder) endJam() error { return r.crowd(r.Pool, int(r.jam.taken.Swap(0)), "COMMIT") }

func (r *recorder) watchedStep(ctx context.Context, step Step) error {
	step.Crowded = false // The jam sees to that.
	firstCheck := jamCheck
	if step.BeginsWithPing {
		firstCheck = pingPatience
	}
	return r.watched(ctx, firstCheck, func() error { return r.step(ctx, step) })
}

// watched makes a request, and ends the jam if the request is stuck in it.
func (r *recorder) watched(ctx context.Context, firstCheck time.Duration, request func() error) error {
	console := r.fencepost.OpenConsole()
	defer console.Close()
	var watchErr error
	stop := poll.Start(firstCheck, jamCheck, func(context.Context) {
		if watchErr == nil {
			watchErr = r.endJamIfStuck(ctx, console)
		}
	})
	err := request()
	stop()
	return errors.Join(err, watchErr)
}

func (r *recorder) endJamIfStuck(ctx context.Context, console *product.Console) error {
	pool, err := showPool(ctx, console, r.Pool)
	awaitsCongestion := r.isCongested && pool["congested"] == "0"
	isStuck := pool["cl_waiting"] != "0" && pool["sv_login"] == "0" && !awaitsCongestion
	if err != nil || !isStuck {
		return err
	}
	return r.endJam()
}
