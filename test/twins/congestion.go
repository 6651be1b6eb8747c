package twins

import (
	"context"
	"errors"
	"fmt"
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
const congested = "quick_pool_size=2"

const (
	// maxJams keeps a script short, because each jam begins with a wait of 100 to 200 ms.
	maxJams = 3
	// jamCheck is how often a step that is under way is checked for being stuck.
	jamCheck = 10 * time.Millisecond
)

// jam is the state of the crowd's transactions during one script.
type jam struct {
	taken atomic.Int64 // how many clients of the crowd are in one
	begun int          // how many jams the script has had
}

// Congestion counts what has happened in jams.
type Congestion struct {
	Scripts  int
	Overtook int // connections that went to quick clients
	Pings    int // pings between transactions that were answered without a server connection
}

// Add adds the counts of another script.
func (c *Congestion) Add(other Congestion) {
	c.Scripts += other.Scripts
	c.Overtook += other.Overtook
	c.Pings += other.Pings
}

func (c Congestion) String() string {
	return fmt.Sprintf("%d scripts in a congested pool: %d requests overtook, %d pings needed no server connection", c.Scripts, c.Overtook, c.Pings)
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
	step.Crowded = false
	c := r.clients[step.Client]
	isIdle := c != nil && !c.mayKeepConnection()
	if !step.IsPing || !isIdle {
		return r.watchedStep(ctx, step)
	}
	try.To(r.rest(ctx)) // Otherwise the client may still have the connection of its last transaction.
	if try.Get(r.growth(ctx, assignments, func() error { return r.watchedStep(ctx, step) })) == 0 {
		r.congestion.Pings++
	}
	return nil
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

// watchedStep runs a step, and ends the jam if the step is stuck in it.
func (r *recorder) watchedStep(ctx context.Context, step Step) error {
	console := r.fencepost.OpenConsole()
	defer console.Close()
	var watchErr error
	stop := poll.Start(jamCheck, jamCheck, func(context.Context) {
		if watchErr == nil {
			watchErr = r.endJamIfStuck(ctx, console)
		}
	})
	err := r.step(ctx, step)
	stop()
	return errors.Join(err, watchErr)
}

func (r *recorder) endJamIfStuck(ctx context.Context, console *product.Console) error {
	pool, err := showPool(ctx, console, r.Pool)
	mayNotOvertake := pool["congested"] == "1" && pool["cl_waiting"] != "0" && pool["sv_login"] == "0"
	if err != nil || !mayNotOvertake {
		return err
	}
	return r.endJam()
}
