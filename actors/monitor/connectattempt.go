package monitor

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"fencepost/internal/guard"
)

// connectAttempt is one attempt to open a monitor's connection, with every login that a monitor may use. It runs on a goroutine of its own,
// so that the worker can report it as late and begin another attempt while it goes on (docs/dev/decisions/0082-slow-is-not-dead.md).
type connectAttempt struct {
	began     time.Time
	ctx       context.Context // cancelling it ends the attempt, or closes link if that is open by then
	cancel    context.CancelFunc
	slowLogin slowLoginReporter
	done      chan struct{}

	// The following fields may be read once done is closed.
	link             *link    // nil if every login has failed
	loginConfig      Config   // has the login with which link was opened
	ownLoginDatabase string   // the database in which the monitor's own login succeeded; "" if it did not
	ownLoginFailure  *failure // why the monitor's own login failed; set even if a pool's login then succeeded
}

// newConnectAttempt prepares an attempt that ends at the latest when the context life does.
func newConnectAttempt(life context.Context) *connectAttempt {
	a := &connectAttempt{began: time.Now(), done: make(chan struct{})}
	a.slowLogin.reports = make(chan *failure, 1)
	a.ctx, a.cancel = context.WithCancel(life)
	return a
}

// start runs the attempt on a goroutine. A panic there is a failed attempt.
func (a *connectAttempt) start(cfg Config, lastDatabase string) {
	fail := func(p *guard.Panic) {
		a.ownLoginFailure = panicked(&cfg, p)
		close(a.done)
	}
	guard.Go(fail, func() { a.run(cfg, lastDatabase) })
}

// run blocks until a login has succeeded, or until each login has failed or timed out after Config.Limit. It first tries lastDatabase, the
// database that worked last.
func (a *connectAttempt) run(cfg Config, lastDatabase string) {
	a.ownLoginDatabase, a.ownLoginFailure = tryOwnLogin(cfg.withDatabaseFirst(lastDatabase), a.open)
	// The shard treats a rejection as a sign of life. This rejection is an earlier refusal of the password that Fencepost has remembered,
	// so a connection without a password checks that the server is really there.
	if a.ownLoginFailure != nil && a.ownLoginFailure.isFromMemory {
		probe := cfg
		probe.User = nonexistentUser
		a.ownLoginFailure = cmp.Or(checkAcceptsConnections(a.ctx, probe, &a.slowLogin), a.ownLoginFailure)
	}
	if a.ownLoginFailure != nil && a.ownLoginFailure.isLoginSpecific() {
		a.tryPoolLogins(cfg)
	}
	close(a.done)
}

func (a *connectAttempt) open(as Config) (f *failure) {
	a.loginConfig = as
	a.link, f = connect(a.ctx, &as, &a.slowLogin)
	return f
}

// serverResponded reports whether a finished attempt got a response from a server, even if that was an error.
func (a *connectAttempt) serverResponded() bool { return a.link != nil || a.ownLoginFailure.code != "" }

// slowLoginReporter reports a login that takes long, without ending it. The zero value discards its reports.
type slowLoginReporter struct {
	reports chan *failure // buffers the first report
	kind    atomic.Uint32 // the Kind of the report, which depends on what the login is waiting for
}

func (l *slowLoginReporter) setFailureKind(k Kind) { l.kind.Store(uint32(k)) }

// reportAfter reports the login as late unless the timer is stopped in time.
func (l *slowLoginReporter) reportAfter(d time.Duration) *time.Timer {
	return guard.AfterFunc(guard.LogOnly, d, func() {
		select {
		case l.reports <- &failure{kind: Kind(l.kind.Load()), err: errSilent}:
		default:
		}
	})
}
