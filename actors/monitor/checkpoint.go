package monitor

import (
	"context"
	"errors"
	"net"
	"time"

	"fencepost/internal/ownsql"
	"fencepost/internal/sideconn"
)

// Checkpoint runs CHECKPOINT on a host, in a separate connection with the monitor's own login. It blocks until the server has answered or
// ctx ends. If the statement fails, the error is a *pgconn.PgError.
func Checkpoint(ctx context.Context, c Config) error {
	a := newConnectAttempt(ctx)
	defer a.cancel()
	if _, failed := tryOwnLogin(*c.withDefaults(), a.open); failed != nil {
		return errors.New("the monitor cannot log in: " + failed.err.Error())
	}
	if err := a.link.conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	// A cancel would not stop the checkpointer.
	sendNoCancel := func(context.Context) (net.Conn, error) { return nil, errors.ErrUnsupported }
	conn, err := sideconn.Adopt(sideconn.LoggedInSocket{Socket: a.link.conn, DialForCancel: sendNoCancel, Timeout: a.loginConfig.Limit})
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Query(ctx, ownsql.Prologue+"CHECKPOINT", nil)
}
