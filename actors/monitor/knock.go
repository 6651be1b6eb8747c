package monitor

import (
	"context"
	"time"

	"fencepost/internal/auth"
)

// knock reports when the server answers a new connection with 57P03. A smart shutdown tells open sessions nothing, and waits for them,
// the monitor's too. Like pg_isready it gives no password: the refusal comes before the question for one. It ends with ctx at the latest.
func (w *worker) knock(ctx context.Context, cfg Config) {
	cfg.Source = auth.NewCredentials(cfg.User, "")
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(cfg.Knock):
		}
		switch l, f := connect(ctx, &cfg, cfg.Connect); {
		case f == nil:
			l.close()
		case f.kind == Starting:
			w.report(letGo{w, errShutdown})
			return
		}
	}
}
