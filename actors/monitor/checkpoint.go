package monitor

import (
	"context"
	"errors"
	"net"
	"time"

	"fencepost/internal/ownsql"
	"fencepost/internal/side"
)

// Checkpoint runs CHECKPOINT on a host, in a further connection with the monitor's own login. It blocks until the server has answered
// or ctx ends. An error of the statement is a *pgconn.PgError.
func Checkpoint(ctx context.Context, c Config) error {
	a := newAttempt(ctx)
	defer a.end()
	if _, failed := asItself(*c.withDefaults(), a.open); failed != nil {
		return errors.New("the monitor cannot log in: " + failed.err.Error())
	}
	if err := a.link.conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	// A cancel would not stop the checkpointer.
	sendNoCancel := func(context.Context) (net.Conn, error) { return nil, errors.ErrUnsupported }
	conn, err := side.Adopt(side.Session{Socket: a.link.conn, DialForCancel: sendNoCancel, Timeout: a.as.Limit})
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Query(ctx, ownsql.Prologue+"CHECKPOINT", nil)
}
