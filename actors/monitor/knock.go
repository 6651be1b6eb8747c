package monitor

import (
	"context"
	"time"

	"fencepost/internal/auth"
)

// unusedKnocks is one of how many knocks is made under Mode.Unused. A knock starts a process on the server, and costs it as much as twenty probes.
const unusedKnocks = 6

// knock reports when the server answers a new connection with 57P03. A smart shutdown tells open sessions nothing, and waits for them,
// the monitor's too. Like pg_isready it gives no password: the refusal comes before the question for one. It ends with ctx at the latest.
// phase is any number that differs between monitors, so that they do not all leave out the same knocks.
func (w *worker) knock(ctx context.Context, cfg Config, phase uint32) {
	cfg.Source, cfg.knocking = auth.NewCredentials(cfg.User, ""), true
	for n := phase; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(cfg.Knock):
		}
		if w.unused.Load() && n%unusedKnocks != 0 {
			continue
		}
		switch l, f := connect(ctx, &cfg, new(lateness)); {
		case f == nil:
			l.close()
		case f.kind == Starting:
			w.report(letGo{w, errShutdown})
			return
		}
	}
}
