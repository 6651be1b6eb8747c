package monitor

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// cancelLimit bounds the attempt to cancel a query that was not answered.
const cancelLimit = time.Second

// worker is the goroutine that owns a monitor's connection and does all that blocks. It is started by the monitor's actor
// and ends with life. It has one job at a time, and answers each with one report.
type worker struct {
	cfg    *Config
	life   context.Context
	end    context.CancelFunc
	jobs   chan job // holds one, so that the actor never waits
	report func(any)
	link   *link
	unused atomic.Bool // Mode.Unused: the actor sets it, knock reads it

	rejected  bool               // the last login was
	database  string             // in which the monitor's own login succeeded last
	beside    context.Context    // of the goroutines that run beside the link: knock and tryOwn
	endBeside context.CancelFunc // nil: there is no link
}

// job is an order to the worker.
type job struct {
	// hold: watch the connection until hold is over, then probe. nil: connect.
	hold context.Context
}

func startWorker(cfg *Config, report func(any)) *worker {
	w := &worker{cfg: cfg, jobs: make(chan job, 1), report: report}
	w.life, w.end = context.WithCancel(context.Background())
	go w.run()
	return w
}

// run ends with life, whose end also closes the connection under it.
func (w *worker) run() {
	defer w.close()
	for {
		select {
		case <-w.life.Done():
			return
		case j := <-w.jobs:
			if r := w.do(j); w.life.Err() == nil {
				w.report(r)
				if d, lost := r.(dropped); lost {
					w.discard(d.cause)
				}
			}
		}
	}
}

// do does a job. A panic on this goroutine would end the process; what made it is the connection's, which is given up.
func (w *worker) do(j job) (r any) {
	defer func() {
		if p := recover(); p != nil {
			w.cfg.Log.Error().Str("host", string(w.cfg.Host)).Interface("reason", p).Bytes("stack", debug.Stack()).Msg("monitor's worker failed")
			f := &failure{kind: Local, expected: true, err: fmt.Errorf("worker failed: %v", p)}
			if r = (dropped{w, f}); j.hold == nil {
				r = dialed{by: w, failed: f}
			}
		}
	}()
	if j.hold == nil {
		w.close()
		limit := w.cfg.Login
		if w.rejected { // logins take the place of probes, and get the time of an unanswered one and of its reconnect
			limit = min(limit, w.cfg.Unanswered+w.cfg.Late)
		}
		f := w.logIn(limit)
		w.rejected = f != nil && f.kind == Rejected
		if f != nil && f.concernsLogin() {
			if f = w.borrow(f, limit); w.link != nil {
				return dialed{by: w, borrowed: f}
			}
		}
		return dialed{by: w, failed: f}
	}
	if f := w.link.watch(j.hold); f != nil {
		return dropped{w, f}
	}
	id, senseless, lost := w.link.ask()
	if lost != nil {
		return dropped{w, lost}
	}
	return probed{w, id, senseless}
}

// open makes the worker's link.
func (w *worker) open(cfg Config, limit time.Duration) (f *failure) {
	if w.link, f = connect(w.life, &cfg, limit); f == nil {
		w.beside, w.endBeside = context.WithCancel(w.life)
		go w.knock(w.beside, cfg, w.link.pid)
	}
	return f
}

// discard closes a connection that was lost. A query that was not answered may still hang in the server: it is cancelled
// beside whatever comes next, on a goroutine that ends with cancelLimit or life.
func (w *worker) discard(cause *failure) {
	if l := w.link; l != nil && cause.kind == Silent {
		go l.cancel(w.life, w.cfg, cancelLimit)
	}
	w.close()
}

func (w *worker) close() {
	if w.endBeside != nil {
		w.endBeside()
		w.endBeside = nil
	}
	if w.link != nil {
		w.link.close()
		w.link = nil
	}
}
