package client

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/matrix/verdict"
	"fencepost/soak/raw"
)

// Login implements writer.Workload. It records a failure as a refusal.
func (w *worker) Login() (*pgx.Conn, error) {
	cfg := w.c.o.Connect.Copy()
	// Names of prepared statements belong to a server connection, of which a pooler may have several.
	cfg.DefaultQueryExecMode = pgx.QueryExecModeExec
	if w.n%4 >= 2 {
		cfg.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol
	}
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		// The only sign there is of a commit that nobody but the primary has (syncrep.c); it has no SQLSTATE of its own.
		w.warned = w.warned || strings.Contains(n.Message, "wait for synchronous replication")
	}
	cfg.ConnectTimeout = w.c.o.Dial // for each host
	ctx, cancel := context.WithTimeout(w.hard, w.c.o.Dial*time.Duration(1+len(cfg.Fallbacks)))
	defer cancel()
	start := w.c.since()
	conn, err := pgx.ConnectConfig(ctx, cfg)
	if err != nil {
		if w.hard.Err() == nil {
			code, message := raw.Describe(err)
			w.c.failed.Add(1)
			w.c.refusals.Add(verdict.Refusal{Client: w.n, Start: start, End: w.c.since(), Code: code, Message: message})
		}
		return nil, err
	}
	w.c.opened.Add(1)
	return conn, nil
}
