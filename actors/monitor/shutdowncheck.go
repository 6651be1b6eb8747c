package monitor

import (
	"cmp"
	"context"
	"time"

	"fencepost/internal/auth"
	"fencepost/internal/role"
)

// idleShutdownCheckDivisor thins out the shutdown checks while no pool has a server connection open (Mode.Unused): only one in this many is
// made. Each check starts a process on the server, which costs as much as twenty probes.
const idleShutdownCheckDivisor = 6

// nonexistentUser is a user name that belongs to no role. checkAcceptsConnections is given this name at a server that may use PAM. That
// check sends no password, and PAM would count it as a failed login of the real account.
const nonexistentUser = "fencepost_probe"

// watchNewConnections periodically opens a new connection, and has the monitor's own connection given up if the new one is refused with
// 57P03, or leads to another server than a primary's (addresscheck.go). A smart shutdown does not notify open sessions, but waits for them,
// including the monitor's. watchNewConnections ends with ctx at the latest. phase is any number that differs between monitors, so that they
// do not all skip the same checks.
func (w *worker) watchNewConnections(ctx context.Context, cfg Config, checks *addressChecks, phase uint32) {
	var rejectedAt time.Time
	for n := phase; checks.await(ctx, cfg.Knock); n++ {
		// A server that is full, or refuses the login, logs each attempt. So it gets them only at the longest pause.
		if time.Since(rejectedAt) < cfg.Knock {
			continue
		}
		isRequested := checks.takeRequest()
		isThinnedOut := w.unused.Load() && n%idleShutdownCheckDivisor != 0
		if isThinnedOut && !isRequested {
			continue
		}
		primary := checks.primary()
		// PAM, LDAP and RADIUS may lock an account whose password has changed, if every member tries the old one. So they get it only when
		// there is a sign of a failover.
		hasSignOfFailover := isRequested || checks.lacksSender()
		if cfg.Refusals.SawCleartextPrompt(cfg.User, cfg.Database) && !hasSignOfFailover {
			primary = nil
		}
		other, f := tryNewConnection(ctx, cfg, primary)
		switch {
		case other != nil:
			w.report(addressMoved{w, other})
			return
		case f == nil:
		case f.kind == Starting:
			w.report(letGo{w, errShutdown})
			return
		case f.kind == Rejected:
			rejectedAt = time.Now()
		}
	}
}

// tryNewConnection calls checkAddress if primary, the last answer of a server out of recovery, is not nil. Otherwise it sends no password,
// like pg_isready: the refusal of a server that shuts down comes before it asks for one.
func tryNewConnection(ctx context.Context, cfg Config, primary *role.Identity) (other *Observed, f *failure) {
	if primary != nil {
		other, f = checkAddress(ctx, cfg, primary)
		if f == nil || !f.isFromMemory && f.kind != Local { // Otherwise the attempt may not have reached the server.
			return other, f
		}
	}
	if cfg.Refusals.SawCleartextPrompt(cfg.User, cfg.Database) {
		cfg.User = nonexistentUser
	}
	return nil, cmp.Or(checkAcceptsConnections(ctx, cfg, new(slowLoginReporter)), f)
}

// checkAcceptsConnections returns nil if the server takes connections, whether or not it admits the user.
func checkAcceptsConnections(ctx context.Context, cfg Config, lateness *slowLoginReporter) *failure {
	cfg.Source = auth.NewCredentials(cfg.User, "")
	if cfg.User == nonexistentUser {
		cfg.Refusals = nil
	}
	l, f := authenticate(ctx, &cfg, lateness)
	if f == nil {
		l.close()
	} else if f.kind != Rejected {
		return f
	}
	return nil
}
