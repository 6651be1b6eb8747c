package monitor

import (
	"context"
	"time"

	"fencepost/internal/auth"
)

// unusedKnocks is one of how many knocks is made under Mode.Unused. A knock starts a process on the server, and costs it as much as twenty probes.
const unusedKnocks = 6

// probeUser is no role. A knock gives that name to a server that may use PAM, which counts a login without a password as a failure.
const probeUser = "fencepost_probe"

// knock reports when the server answers a new connection with 57P03. A smart shutdown tells open sessions nothing, and waits for them,
// the monitor's too. Like pg_isready it gives no password: the refusal comes before the question for one. It ends with ctx at the latest.
// phase is any number that differs between monitors, so that they do not all leave out the same knocks.
func (w *worker) knock(ctx context.Context, cfg Config, phase uint32) {
	for n := phase; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(cfg.Knock):
		}
		if w.unused.Load() && n%unusedKnocks != 0 {
			continue
		}
		if cfg.Refusals.AsksInClearText(cfg.User, cfg.Database) {
			cfg.User = probeUser
		}
		if f := knockOnce(ctx, cfg, new(lateness)); f != nil && f.kind == Starting {
			w.report(letGo{w, errShutdown})
			return
		}
	}
}

// knockOnce returns nil if the server takes connections, whether or not it admits the user.
func knockOnce(ctx context.Context, cfg Config, lateness *lateness) *failure {
	cfg.Source = auth.NewCredentials(cfg.User, "")
	if cfg.User == probeUser {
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
