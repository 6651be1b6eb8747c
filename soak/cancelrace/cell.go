package cancelrace

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/raw"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/relay"
	"fencepost/soak/rig/try"
)

// cell is one pool size over one link while it runs.
type cell struct {
	tally
	set     setting
	o       *Options
	product *product.Fencepost
	relay   *relay.Relay
	meter   *raw.Meter
	hard    context.Context // ends when nothing is to be waited for any more
	cancels sync.WaitGroup  // requests
}

// afterLimit bounds how long the clients of a cell may need to come to an end.
const afterLimit = 2 * time.Minute

// play runs a cell until at least target cancels were sent to the server, its time is over or ctx ends.
func (r *run) play(ctx context.Context, set setting, target int) (_ *Cell, err error) {
	defer try.Catch(&err)
	dir := try.Get(os.MkdirTemp(r.dir, "cell-"))
	wire := try.Get(relay.Listen(r.server))
	defer wire.Close()
	late := relay.Late{Min: set.delay, Max: set.delay}
	wire.SetLate(late, late)
	wire.Treat(treatments(set, r.o.Seed))
	p := try.Get(launch(ctx, r.binary, r.arm(), dir, set, r.o.Loops, wire.Addr()))
	defer p.Kill() //nolint:errcheck // after a failure; else it has ended
	hard, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	c := &cell{set: set, o: r.o, product: p, relay: wire, meter: &raw.Meter{}, hard: hard}
	report := &Cell{Pool: set.pool, DelayMS: figures.Milliseconds(set.delay), Late: set.late, Target: target}
	began := time.Now()
	err = c.load(ctx, target, cancel)
	report.Seconds = time.Since(began).Seconds()
	report.Sent = wire.Sent.Load()
	report.Short = report.Sent < int64(target)
	if err == nil {
		err = c.after(ctx, report, r.arm())
	}
	c.into(report)
	if err != nil {
		return report, fmt.Errorf("%v: %w", set, p.Process().Failed(err))
	}
	return report, nil
}

// treatments says what is done to cancel requests: half of them take longer than what else goes over the link. In a cell
// with late cancels one in ten comes after cancel_ack_timeout, and one in twenty each is reset, never answered or lost.
func treatments(set setting, seed uint64) func() relay.Treatment {
	var mu sync.Mutex
	rng := rand.New(rand.NewPCG(seed, 7))
	return func() relay.Treatment {
		mu.Lock()
		defer mu.Unlock()
		if set.late {
			switch dice := rng.IntN(20); {
			case dice < 2:
				return relay.Treatment{Wait: lateAckTimeout + time.Duration(rng.Int64N(int64(lateMost-lateAckTimeout)))}
			case dice == 2:
				return relay.Treatment{Fate: relay.Reset, Wait: time.Duration(rng.Int64N(int64(10 * time.Millisecond)))}
			case dice == 3:
				return relay.Treatment{Fate: relay.Mute}
			case dice == 4:
				return relay.Treatment{Fate: relay.Hang}
			}
		}
		if rng.IntN(2) == 0 {
			return relay.Treatment{}
		}
		return relay.Treatment{Wait: time.Duration(rng.Int64N(int64(set.extra())))}
	}
}

// load runs the clients. giveUp ends the requests that are still open long after.
func (c *cell) load(ctx context.Context, target int, giveUp func()) error {
	clients, stop := context.WithCancel(ctx)
	defer stop()
	g, clients := errgroup.WithContext(clients)
	for n := range c.o.Victims + c.o.Cancellers {
		one := client{c: c, n: n, rng: rand.New(rand.NewPCG(c.o.Seed, uint64(n)))}
		if n < c.o.Victims {
			v := &victim{client: one}
			g.Go(func() error { return v.run(clients, "victim", c.set.pause(c.o.Victims), v.statement) })
		} else {
			k := &canceller{client: one}
			g.Go(func() error {
				return k.run(clients, "canceller", c.set.rest(), func() error { return k.turn(clients) })
			})
		}
	}
	c.watch(clients, target)
	stop()
	last := time.AfterFunc(afterLimit, func() {
		c.fault("the clients did not come to an end within %v", afterLimit)
		giveUp()
		c.meter.CloseAll()
	})
	defer last.Stop()
	err := g.Wait()
	c.cancels.Wait()
	return err
}

// watch returns when the cell has had its cancels and is conclusive, its time is over, or ctx ends.
func (c *cell) watch(ctx context.Context, target int) {
	began := time.Now()
	stop := poll.Start(c.o.Progress, c.o.Progress, func(context.Context) {
		fmt.Fprintf(c.o.Out, "%v: %.0f s, %d of %d cancels sent, %d foreign, %d missed of %d\n", c.set, time.Since(began).Seconds(),
			c.relay.Sent.Load(), target, c.foreign.Load(), c.missed.Load(), c.judged.Load())
	})
	defer stop()
	poll.Within(ctx, c.o.CellLimit, 50*time.Millisecond, func() (bool, error) { //nolint:errcheck // the report says whether it was short
		return c.relay.Sent.Load() >= int64(target) && c.conclusive() || !c.product.Running(), nil
	})
}

// conclusive reports whether the chance event has come that Report.Problems asks of every cell. A fixed count does not
// ensure it: on a busy machine only one of 30 cancels of the control hits another client.
func (c *cell) conclusive() bool {
	if c.o.Control {
		return c.foreign.Load() > 0
	}
	return c.set.late || c.judged.Load() > 0
}

// client is the part that victims and cancellers share.
type client struct {
	c    *cell
	n    int
	rng  *rand.Rand
	conn *raw.Conn // nil between sessions
}

// run takes turns until ctx ends, with pauses of up to rest. A failed turn costs the session; only a failed login is an error.
// Every other client speaks protocol 3.2, with its long keys.
func (l *client) run(ctx context.Context, who string, rest time.Duration, turn func() error) (err error) {
	login := raw.Login{Addr: l.c.product.Addr, User: user, Password: "any", Database: database, Protocol: []string{"3.0", "3.2"}[l.n%2]}
	for ctx.Err() == nil {
		if l.conn == nil {
			if l.conn, err = raw.Open(l.c.hard, login, l.c.meter); err != nil {
				return fmt.Errorf("login of a %s: %w", who, err)
			}
		}
		if err := turn(); err != nil {
			l.c.fault("%s: %v", who, err)
			l.conn.Close()
			l.conn = nil
		}
		poll.For(ctx, time.Duration(l.rng.Int64N(int64(rest)+1))) //nolint:errcheck // the loop looks at ctx
	}
	if l.conn != nil {
		l.conn.Terminate()
	}
	return nil
}

// after looks at Fencepost when all clients have left: what it has counted, its log, and how it ends.
func (c *cell) after(ctx context.Context, report *Cell, arm string) (err error) {
	defer try.Catch(&err)
	ctx = context.WithoutCancel(ctx)
	try.To(c.product.Process().Alive())
	sent, seen, err := c.settled(ctx, report)
	try.To(err)
	if arm != control && sent != seen {
		c.fault("Fencepost counts %d cancels that left for the server, the relay saw %d", sent, seen)
	}
	if err := errors.Join(c.product.Process().Alive(), c.product.Process().Stop(syscall.SIGTERM, stopLimit)); err != nil {
		c.fault("end: %v", err)
	}
	if err := c.product.Errors(); err != nil && arm != control {
		for line := range strings.Lines(err.Error()) {
			c.fault("%.300s", strings.TrimSpace(line))
		}
	}
	return nil
}
