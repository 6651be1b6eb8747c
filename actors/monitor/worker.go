package monitor

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
	"fencepost/internal/role"
)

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
	// mayPing is set by the actor before it ends a watch.
	mayPing atomic.Bool
	// mustListMarks is set by the actor. The marks are listed after the next probe, so that they do not delay its answer.
	mustListMarks atomic.Bool
	// mustCheckAddress is set by the actor, and passed on to addressChecks with the next probe.
	mustCheckAddress atomic.Bool

	rejected bool               // the last login was
	database string             // in which the monitor's own login succeeded last
	overdue  *connectAttempt    // was reported as late, and goes on; nil: none
	endLink  context.CancelFunc // also ends the goroutines that run beside the link, knock and retryOwnLogin

	addressChecks *addressChecks // belongs to the link
}

// job is an order to the worker.
type job struct {
	// hold: watch the connection until hold is over, then probe. nil: connect.
	hold context.Context
}

func startWorker(cfg *Config, report func(any)) *worker {
	w := &worker{cfg: cfg, jobs: make(chan job, 1), report: report}
	w.life, w.end = context.WithCancel(context.Background())
	guard.Go(w.fail, w.run)
	return w
}

// fail makes a panic a failure of the monitor, as supervision.PanicForwarder does.
func (w *worker) fail(p *guard.Panic) { w.report(p) }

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

// do does a job, and returns the report on it.
func (w *worker) do(j job) any {
	if j.hold == nil {
		w.close()
		return w.dial()
	}
	if w.mustListMarks.Swap(false) {
		if lost := w.reportLivenessLocks(); lost != nil {
			return dropped{w, lost}
		}
	}
	if f := w.link.watch(j.hold); f != nil {
		return dropped{w, f}
	}
	if w.mayPing.Load() && w.link.canPing() {
		if lost := w.link.ping(); lost != nil {
			return dropped{w, lost}
		}
		if w.link.isHotStandby {
			return pinged{w}
		}
	}
	lastQuery := w.link.query
	id, senseless, lost := w.link.ask()
	if lost != nil {
		return dropped{w, lost}
	}
	if w.link.query != lastQuery {
		w.logRevoked()
	}
	if senseless == nil {
		w.addressChecks.record(time.Now(), id)
	}
	if w.mustCheckAddress.Swap(false) {
		w.addressChecks.request()
	}
	return probed{w, id, senseless}
}

func (w *worker) logRevoked() {
	if revoked := role.OmittedFunctions(w.link.query); len(revoked) > 0 {
		w.cfg.Log.Warn().Str("host", string(w.cfg.Host)).Strs("functions", revoked).
			Str("hint", "Grant EXECUTE on them to the monitor's user, in the monitor's database.").Msg("monitor may not call some functions")
	}
}

// panics keeps a login that panics each time from flooding the log.
var panics loglimit.SyncLimiter

// panicked logs a panic, and returns it as a failure.
func panicked(cfg *Config, p *guard.Panic) *failure {
	if count, due := panics.ShouldLog(time.Now()); due {
		cfg.Log.Error().Str("host", string(cfg.Host)).Interface("reason", p.Reason).Bytes("stack", p.Stack).Int("count", count).Msg("monitor's worker failed")
	}
	return &failure{kind: Local, expected: true, err: fmt.Errorf("worker failed: %v", p.Reason)}
}

// dial begins an attempt, and returns when that is done or late, or when the overdue one has heard from the server. Only one attempt
// stays overdue, so a dead host costs two sockets at most.
func (w *worker) dial() dialed {
	cfg := *w.cfg
	if w.rejected { // logins take the place of probes, and get the time of an unanswered one and of its reconnect
		cfg.Login = min(cfg.Login, cfg.Unanswered+cfg.Late)
	}
	w.rejected = false
	a := newConnectAttempt(w.life)
	a.start(cfg, w.database)
	for {
		var overdueDone chan struct{}
		if w.overdue != nil {
			overdueDone = w.overdue.done
		}
		select {
		case <-a.done:
			return w.conclude(a)
		case f := <-a.slowLogin.reports:
			if w.overdue == nil {
				w.overdue = a
			} else {
				a.cancel()
			}
			return dialed{by: w, failed: f}
		case <-overdueDone:
			earlier := w.overdue
			if earlier.serverResponded() {
				w.overdue = a
				return w.conclude(earlier)
			}
			earlier.cancel()
			w.overdue = nil
		}
	}
}

// conclude takes over the link of an attempt that is done, if it has one.
func (w *worker) conclude(a *connectAttempt) dialed {
	w.rejected = a.ownLoginFailure != nil && a.ownLoginFailure.kind == Rejected
	if a.link == nil {
		a.cancel()
		return dialed{by: w, failed: a.ownLoginFailure}
	}
	if w.overdue != nil {
		w.overdue.cancel()
		w.overdue = nil
	}
	w.link = a.link
	w.endLink = a.cancel
	w.database = cmp.Or(a.ownLoginDatabase, w.database)
	checks := &addressChecks{pauseShrank: make(chan struct{}, 1)}
	w.addressChecks = checks
	guard.Go(w.fail, func() { w.watchNewConnections(a.ctx, a.loginConfig, checks, a.link.pid) })
	if a.ownLoginFailure != nil {
		guard.Go(w.fail, func() { w.retryOwnLogin(a.ctx) })
	}
	return dialed{by: w, began: a.began, borrowed: a.ownLoginFailure, lacksMark: w.cfg.Mark != 0 && !a.link.isMarked}
}

// discard closes a connection that was lost. A query that was not answered may still hang in the server: it is cancelled
// beside whatever comes next, on a goroutine that ends with Config.Limit or life.
func (w *worker) discard(cause *failure) {
	if l := w.link; l != nil && cause.kind == Silent {
		guard.Go(guard.LogOnly, func() { l.cancel(w.life, w.cfg) })
	}
	w.close()
}

func (w *worker) close() {
	if w.link != nil {
		w.link.close()
		w.endLink()
		w.link = nil
	}
}
