package routine

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/writer"
)

// This file has the workers whose writes take seconds. One of those is nearly always running when a process stops.

const (
	slowWriterName = "slow writer"
	slowWriteTime  = 2 * time.Second
	// slowWrite is one transaction. It locks the ledger only at its end, so that it does not hold up the migrations.
	slowWrite = "SELECT pg_sleep(%g); INSERT INTO ledger (client, n) VALUES (%d, %d)"
)

// runSlowWrites is a session that begins one write as soon as the last has ended. Fencepost keeps such a client from beginning a write that
// drain_timeout would interrupt. It cannot do that for the first write, because it does not know the client yet.
func (l *lab) runSlowWrites(ctx context.Context, c *client, conn *pgx.Conn) error {
	l.awaitTimeFor(ctx, c)
	for ctx.Err() == nil {
		if err := l.writeSlowly(ctx, c, conn); err != nil {
			return err
		}
	}
	return nil
}

func (l *lab) writeSlowly(ctx context.Context, c *client, conn *pgx.Conn) error {
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	l.record.beginGap(c)
	key := l.record.book.Begin(0, c.number, 1)
	_, err := conn.Exec(ctx, fmt.Sprintf(slowWrite, slowWriteTime.Seconds(), key.Client, key.N))
	l.record.book.Set(key, writer.OutcomeAtAnyServer(err, false))
	if err == nil {
		l.record.addRequest(c, nil)
		l.record.endGap(c)
	}
	return err
}

// awaitTimeFor keeps a slow client from beginning a request that might still be running when drain_timeout is over. Fencepost would rightly
// interrupt it.
func (l *lab) awaitTimeFor(ctx context.Context, c *client) {
	for ctx.Err() == nil && l.record.allStopWithin(c.ownTime+lastDrain) {
		l.record.endGap(c)
		pause(ctx, workerPause)
	}
}
