package routine

import (
	"context"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/rig/pgcluster"
)

// A worker keeps one connection, which it never checks, and reconnects when that ends.

const (
	listenerName  = "listener"
	cancellerName = "canceller"
	workerPause   = 100 * time.Millisecond
)

// session uses a connection until ctx ends or the connection fails.
type session func(ctx context.Context, c *client, conn *pgx.Conn) error

func (l *lab) startWorkers(ctx context.Context) {
	l.startWorker(ctx, listenerName, l.listen)
	l.startWorker(ctx, "lock job", l.runJobs)
	l.startWorker(ctx, slowWriterName, l.runSlowWrites)
	if !l.options.PgBouncer { // They are not set up as peers.
		l.startWorker(ctx, cancellerName, l.runCancels)
	}
}

// startWorker starts a worker on each route.
func (l *lab) startWorker(ctx context.Context, name string, work session) {
	for _, r := range l.routes() {
		c := l.record.addClient(name, r, true)
		if name == slowWriterName {
			c.ownTime = slowWriteTime
		}
		l.load.Go(func() { l.runSessions(ctx, c, work) })
	}
}

// runSessions runs one after another, until ctx ends.
func (l *lab) runSessions(ctx context.Context, c *client, work session) {
	defer l.record.endGap(c)
	for ctx.Err() == nil {
		l.runSession(ctx, c, work)
		pause(ctx, workerPause)
	}
}

func (l *lab) runSession(ctx context.Context, c *client, work session) {
	login := l.login(c.String(), c.route.addrs)
	if l.options.PgBouncer { // It needs session mode for LISTEN and advisory locks.
		login.Database = sessionDatabase
	}
	connecting, cancel := uninterrupted(ctx)
	defer cancel()
	l.record.beginGap(c)
	conn, err := login.Connect(connecting)
	l.record.addRequest(c, err)
	if err != nil {
		return
	}
	defer pgcluster.HangUp(conn)
	err = work(ctx, c, conn)
	if ctx.Err() == nil {
		l.record.addDisconnect(c, err)
	}
}

// listen is a session that records what it receives, and what it should have received.
func (l *lab) listen(ctx context.Context, c *client, conn *pgx.Conn) error {
	if _, err := conn.Exec(ctx, "LISTEN news"); err != nil {
		return err
	}
	s := subscription{client: c, firstDue: l.direct.begun.Load() + 1}
	for {
		l.record.beginGap(c)
		notification, err := conn.WaitForNotification(ctx)
		if err != nil {
			s.lastDue = l.direct.overdue.Load()
			l.record.subscriptions.Add(s)
			return err
		}
		n, _ := strconv.ParseInt(notification.Payload, 10, 64) // A damaged payload shows as a missed notification.
		s.received = append(s.received, n)
		l.record.addRequest(c, nil)
		l.record.endGap(c)
		c.turns.Add(1)
	}
}
