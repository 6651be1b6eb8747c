package routine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/raw"
)

const (
	// nap sends a notice when it runs. A cancel that came earlier would rightly have no effect.
	nap           = "DO 'BEGIN RAISE NOTICE ''asleep''; PERFORM pg_sleep(%d); END'"
	napSeconds    = 5
	queryCanceled = "57014"
	// turnsPerCancel spares a small machine, because the server starts a process for each cancel.
	turnsPerCancel = 5
)

// runCancels is a session that cancels its own statements. It sends the cancels to the balancer, so most of them reach another member.
func (l *lab) runCancels(ctx context.Context, c *client, conn *pgx.Conn) error {
	for ctx.Err() == nil {
		if err := l.cancelNapSafely(ctx, c, conn); err != nil {
			return err
		}
		l.record.beginGap(c)
		// The status page would report a statement that never succeeds.
		if _, err := conn.Exec(ctx, fmt.Sprintf(nap, 0)); err != nil {
			return err
		}
		l.record.endGap(c)
		for range turnsPerCancel {
			c.turns.Add(1)
			pause(ctx, workerPause)
		}
	}
	return nil
}

// cancelNapSafely opens a transaction if drain_timeout might interrupt a nap whose cancel is lost. The nap cannot have committed then.
func (l *lab) cancelNapSafely(ctx context.Context, c *client, conn *pgx.Conn) error {
	if !l.record.allStopWithin(napSeconds*time.Second + lastDrain) {
		return l.cancelNap(ctx, c, conn.PgConn())
	}
	l.record.beginGap(c)
	if _, err := conn.Exec(ctx, "BEGIN"); err != nil {
		return err
	}
	if err := l.cancelNap(ctx, c, conn.PgConn()); err != nil {
		return err
	}
	_, err := conn.Exec(ctx, "ROLLBACK")
	return err
}

// cancelNap returns an error if the session cannot go on.
func (l *lab) cancelNap(ctx context.Context, c *client, conn *pgconn.PgConn) error {
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	l.record.beginGap(c)
	conn.Frontend().Send(&pgproto3.Query{String: fmt.Sprintf(nap, napSeconds)})
	if err := conn.Frontend().Flush(); err != nil {
		return err
	}
	if err := receiveUntil[*pgproto3.NoticeResponse](ctx, conn); err != nil {
		return err
	}
	l.record.endGap(c)
	sent := time.Now()
	sendErr := new(raw.Meter).Cancel(ctx, l.balancer, conn.PID(), conn.SecretKey())
	err := receiveUntil[*pgproto3.CommandComplete](ctx, conn)
	switch answer := raw.ServerError(err); {
	case err == nil:
		l.record.addLostCancel(sent, errors.Join(fmt.Errorf("a cancel of %s did not arrive", c), sendErr))
	case answer != nil && answer.Code == queryCanceled:
		l.record.addRequest(c, nil)
	default:
		l.record.addRequest(c, err)
		return err
	}
	return receiveUntil[*pgproto3.ReadyForQuery](ctx, conn)
}

// receiveUntil reads up to a message of type M, or up to an error.
func receiveUntil[M pgproto3.BackendMessage](ctx context.Context, conn *pgconn.PgConn) error {
	for {
		message, err := conn.ReceiveMessage(ctx)
		if err != nil {
			return err
		}
		switch message := message.(type) {
		case M:
			return nil
		case *pgproto3.ErrorResponse:
			return pgconn.ErrorResponseToPgError(message)
		}
	}
}
