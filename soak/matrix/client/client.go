// Package client has the clients of the failover matrix: ordinary ones, with pgx, that write and read in short
// transactions and write down what each was told and where. They know nothing of what is done to the servers.
package client

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/matrix/verdict"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
	"fencepost/soak/writer"
)

// Options say who the clients are. Equal options make clients that want the same things in the same order.
type Options struct {
	Connect *pgx.ConnConfig // where to and as whom; each client has a copy
	Clients int
	Seed    uint64
	Began   time.Time // what the times of the records are counted from

	// HalfInAutocommit makes half of the clients write only by single statements, and the others only in transaction blocks.
	HalfInAutocommit bool
	// ChecksHealth makes half of the reads health checks.
	ChecksHealth bool
	// AtFencepost says that the clients may rely on what Fencepost's errors promise.
	AtFencepost bool

	Think   time.Duration // mean pause between two transactions
	Backoff time.Duration // mean pause after an error
	Limit   time.Duration // of a transaction; then the client gives its connection up
	Dial    time.Duration // of a connect, for each host
}

// Crew is a number of clients at work. Stop ends them.
type Crew struct {
	o    Options
	stop context.CancelFunc // no new transactions
	cut  context.CancelFunc // no transactions at all
	wg   sync.WaitGroup

	acked, failed, waiting, opened atomic.Int64

	attempts figures.List[verdict.Attempt]
	refusals figures.List[verdict.Refusal]
}

// Start sets clients to work.
func Start(o Options) *Crew {
	stopped, stop := context.WithCancel(context.Background())
	hard, cut := context.WithCancel(context.Background())
	c := &Crew{o: o, stop: stop, cut: cut}
	for n := range o.Clients {
		w := &worker{c: c, n: n, stopped: stopped, hard: hard, rng: rand.New(rand.NewPCG(o.Seed, uint64(n)+1)), keeps: n%2 == 0}
		c.wg.Go(w.work) // ends by Stop
	}
	return c
}

// Counts are figures for the line of progress: transactions acknowledged and failed so far, and under way for longer
// than is usual.
type Counts struct{ Acked, Failed, Waiting int64 }

// Counts may be called at any time.
func (c *Crew) Counts() Counts {
	return Counts{Acked: c.acked.Load(), Failed: c.failed.Load(), Waiting: c.waiting.Load()}
}

// Stop lets the clients finish what they are at, for as long as grace, then ends it, and returns what they wrote down.
func (c *Crew) Stop(grace time.Duration) *verdict.History {
	c.stop()
	t := time.AfterFunc(grace, c.cut)
	c.wg.Wait()
	t.Stop()
	c.cut()
	return &verdict.History{Clients: c.o.Clients, Attempts: c.attempts.All(), Refusals: c.refusals.All(), Opened: int(c.opened.Load())}
}

func (c *Crew) since() time.Duration { return time.Since(c.o.Began) }

func (c *Crew) note(a verdict.Attempt) {
	if a.Acked {
		c.acked.Add(1)
	} else {
		c.failed.Add(1)
	}
	c.attempts.Add(a)
}

// worker is the writer.Workload of one client. Half of the clients keep a connection for as long as it is open, whatever errors
// come over it, as a program does that trusts its pooler. The others open a new one after each error.
type worker struct {
	c             *Crew
	n             int
	keeps         bool
	stopped, hard context.Context
	rng           *rand.Rand
	seq           int
	warned        bool // the server said that it did not wait for a standby
}

func (w *worker) work() {
	poll.At(w.after(w.c.o.Think), w.stopped.Done())
	writer.Work(w.stopped, w)
}

// Next implements writer.Workload.
func (w *worker) Next(err error) time.Time {
	if err != nil {
		return w.after(w.c.o.Backoff)
	}
	return w.after(w.c.o.Think)
}

// draw is what to do next. Each client's row of draws is the same in every arm; where it stands in it depends on how
// far it gets.
func (w *worker) draw() verdict.Kind {
	n := w.rng.IntN(100)
	inAutocommit := n < 45
	if w.c.o.HalfInAutocommit {
		// Eight clients in a row have every combination with the protocol and with keeps.
		inAutocommit = (w.n+w.n/4)%2 == 0
	}
	switch {
	case n >= 90 && w.c.o.ChecksHealth:
		return verdict.Check
	case n >= 80:
		return verdict.Read
	case inAutocommit:
		return verdict.Insert
	}
	return verdict.Block
}

// after returns the end of a pause that lasts between half and one and a half of the mean.
func (w *worker) after(mean time.Duration) time.Time {
	return time.Now().Add(mean/2 + time.Duration(w.rng.Int64N(int64(mean)+1)))
}
