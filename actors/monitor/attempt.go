package monitor

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"fencepost/internal/guard"
)

// attempt is one try to get a link, with every login that a monitor may use. It runs on a goroutine of its own, so that the worker
// can report it as late and begin another while it goes on (docs/dev/decisions/0082-slow-is-not-dead.md).
type attempt struct {
	began    time.Time
	life     context.Context // its end ends the attempt, and later closes the link
	end      context.CancelFunc
	lateness lateness
	done     chan struct{}

	// These may be read once done is closed.
	link     *link    // nil if every login has failed
	as       Config   // with the login of link
	database string   // in which the monitor's own login has succeeded; "" if it has not
	failed   *failure // of the monitor's own login, also if a borrowed one has succeeded
}

// newAttempt prepares an attempt that ends with life at the latest.
func newAttempt(life context.Context) *attempt {
	a := &attempt{began: time.Now(), done: make(chan struct{})}
	a.lateness.late = make(chan *failure, 1)
	a.life, a.end = context.WithCancel(life)
	return a
}

// start runs the attempt on a goroutine. A panic there is a failed attempt.
func (a *attempt) start(cfg Config, lastDatabase string) {
	fail := func(p *guard.Panic) {
		a.failed = panicked(&cfg, p)
		close(a.done)
	}
	guard.Go(fail, func() { a.run(cfg, lastDatabase) })
}

// run blocks until a login has succeeded, or each has failed or has had Config.Limit. It begins in the database that worked last.
func (a *attempt) run(cfg Config, lastDatabase string) {
	a.database, a.failed = asItself(cfg.preferring(lastDatabase), a.open)
	if a.failed != nil && a.failed.isFromMemory { // The shard takes a rejection for a sign of life.
		probe := cfg
		probe.User = probeUser
		a.failed = cmp.Or(knockOnce(a.life, probe, &a.lateness), a.failed)
	}
	if a.failed != nil && a.failed.concernsLogin() {
		a.borrow(cfg)
	}
	close(a.done)
}

func (a *attempt) open(as Config) (f *failure) {
	a.as = as
	a.link, f = connect(a.life, &as, &a.lateness)
	return f
}

// wasAnswered reports whether an attempt that is done has heard from a server.
func (a *attempt) wasAnswered() bool { return a.link != nil || a.failed.code != "" }

// lateness reports a login that takes long, without ending it. The zero value tells nobody.
type lateness struct {
	late chan *failure // has room for the first report
	kind atomic.Uint32 // the Kind of the report, which depends on what the login is waiting for
}

func (l *lateness) wouldBe(k Kind) { l.kind.Store(uint32(k)) }

// after reports the login as late unless the timer is stopped in time.
func (l *lateness) after(d time.Duration) *time.Timer {
	return guard.AfterFunc(guard.LogOnly, d, func() {
		select {
		case l.late <- &failure{kind: Kind(l.kind.Load()), err: errSilent}:
		default:
		}
	})
}
