package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/poll"
)

// Fencepost's copy of the catalog expires while the other arms are measured. A process that is in use has a current one, and reads it
// again every nine seconds.

const (
	secondsBetweenCatalogReads = 9
	// catalogWait is all that an arm is given, because some settings keep Fencepost from reading any catalog.
	catalogWait = 2 * time.Second
)

// secondsOf is how long one measurement of a load takes.
func (o options) secondsOf(p part) int {
	if p.isSparse {
		return max(o.seconds, secondsBetweenCatalogReads)
	}
	return o.seconds
}

// renewCatalog runs statements until an arm of Fencepost has a current catalog.
func (p *pooler) renewCatalog(ctx context.Context) error {
	c, err := dialTo(ctx, p.addr, p.database)
	if err != nil {
		return err
	}
	defer c.close()
	console, err := dialTo(ctx, p.addr, "fencepost")
	if err != nil {
		return err
	}
	defer console.close()
	err = poll.Within(ctx, catalogWait, 10*time.Millisecond, func() (bool, error) {
		if err := c.query(account(0)); err != nil {
			return false, err
		}
		return knowsCatalog(ctx, console)
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}

func knowsCatalog(ctx context.Context, console *client) (bool, error) {
	results, err := console.conn.Exec(ctx, "SHOW CATALOG").ReadAll()
	if err != nil || len(results[0].Rows) == 0 {
		return false, err
	}
	state := slices.IndexFunc(results[0].FieldDescriptions, func(f pgconn.FieldDescription) bool { return f.Name == "state" })
	return string(results[0].Rows[0][state]) == "known", nil
}
