package monitor

import (
	"context"
	"time"

	"fencepost/internal/auth"
)

// idleShutdownCheckDivisor thins out the shutdown checks while no pool has a server connection open (Mode.Unused): only one in this many is
// made. Each check starts a process on the server, which costs as much as twenty probes.
const idleShutdownCheckDivisor = 6

// nonexistentUser is a user name that belongs to no role. checkAcceptsConnections is given this name at a server that may use PAM. That
// check sends no password, and PAM would count it as a failed login of the real account.
const nonexistentUser = "fencepost_probe"

// watchForShutdown periodically opens a new connection, and reports when the server refuses it with 57P03. That is needed because a smart
// shutdown does not notify open sessions, but waits for them, including the monitor's. Like pg_isready, the check sends no password: the
// refusal comes before the server asks for one. watchForShutdown ends with ctx at the latest. phase is any number that differs between
// monitors, so that they do not all skip the same checks.
func (w *worker) watchForShutdown(ctx context.Context, cfg Config, phase uint32) {
	for n := phase; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(cfg.Knock):
		}
		if w.unused.Load() && n%idleShutdownCheckDivisor != 0 {
			continue
		}
		if cfg.Refusals.SawCleartextPrompt(cfg.User, cfg.Database) {
			cfg.User = nonexistentUser
		}
		if f := checkAcceptsConnections(ctx, cfg, new(slowLoginReporter)); f != nil && f.kind == Starting {
			w.report(letGo{w, errShutdown})
			return
		}
	}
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
