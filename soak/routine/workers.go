package routine

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
)

// A worker keeps one connection, which it never checks, and reconnects when that ends.

const (
	listenerName = "listener"
	workerPause  = 100 * time.Millisecond
	// jobTurns is for how many pauses a job holds its lock.
	jobTurns = 20
	// deliveryLimit is how long a notification may be on its way.
	deliveryLimit = 2 * time.Second
)

// session uses a connection until ctx ends or the connection fails.
type session func(ctx context.Context, c *client, conn *pgx.Conn) error

func (l *lab) startWorkers(ctx context.Context) {
	l.news = &channel{record: l.record, conn: try.Get(l.cluster.Primary().Connect(ctx, mainDatabase))}
	l.load.Go(func() { l.news.notify(ctx) })
	l.startWorker(ctx, listenerName, l.news.listen)
	l.startWorker(ctx, "lock job", l.runJobs)
	if !l.options.PgBouncer { // They are not set up as peers.
		l.startWorker(ctx, "canceller", l.runCancels)
	}
}

// startWorker starts a worker on each route.
func (l *lab) startWorker(ctx context.Context, name string, work session) {
	for _, r := range l.routes() {
		c := l.record.addClient(name, r, true)
		l.load.Go(func() {
			for ctx.Err() == nil {
				l.runSession(ctx, c, work)
				pause(ctx, workerPause)
			}
		})
	}
}

func (l *lab) runSession(ctx context.Context, c *client, work session) {
	login := l.login(c.String(), c.route.addrs)
	if l.options.PgBouncer {
		login.Database = sessionDatabase
	}
	connecting, cancel := uninterrupted(ctx)
	defer cancel()
	began := time.Now()
	conn, err := login.Connect(connecting)
	l.record.addRequest(c, time.Since(began), err)
	if err != nil {
		return
	}
	defer pgcluster.HangUp(conn)
	err = work(ctx, c, conn)
	if ctx.Err() == nil {
		l.record.addDisconnect(c, err)
	}
}

// runJobs is a session that competes for an advisory lock.
func (l *lab) runJobs(ctx context.Context, c *client, conn *pgx.Conn) error {
	for {
		if err := l.tryJob(ctx, c, conn); err != nil {
			return err
		}
		c.turns.Add(1)
		pause(ctx, workerPause)
	}
}

// tryJob works for a while if it gets the lock. The work sends no statement, so the job cannot notice that it has lost the lock.
func (l *lab) tryJob(ctx context.Context, c *client, conn *pgx.Conn) error {
	l.jobsMayRun.RLock()
	defer l.jobsMayRun.RUnlock()
	var held bool
	if err := conn.QueryRow(ctx, "SELECT pg_try_advisory_lock(1)").Scan(&held); err != nil || !held {
		return err
	}
	l.record.lockTaken()
	for range jobTurns {
		pause(ctx, workerPause)
		c.turns.Add(1)
	}
	l.record.lockReleased()
	unlocking, cancel := uninterrupted(ctx)
	defer cancel()
	err := conn.QueryRow(unlocking, "SELECT pg_advisory_unlock(1)").Scan(&held)
	if err == nil && !held {
		err = errors.New("the session did not hold its lock any more")
	}
	l.record.addRequest(c, 0, err)
	pause(ctx, workerPause) // The other job gets its chance.
	return err
}

// channel carries notifications that are numbered from 1.
type channel struct {
	record  *record
	begun   atomic.Int64 // the last one that may have been sent
	overdue atomic.Int64 // how many were committed more than deliveryLimit ago

	mu   sync.Mutex // guards conn; the operator holds it while there is no primary
	conn *pgx.Conn
}

// notify sends directly on the primary, so that no step makes the outcome of a notification unknown.
func (ch *channel) notify(ctx context.Context) {
	defer func() {
		ch.mu.Lock()
		defer ch.mu.Unlock()
		pgcluster.HangUp(ch.conn)
	}()
	for {
		ch.mu.Lock()
		_, err := ch.conn.Exec(ctx, fmt.Sprintf("NOTIFY news, '%d'", ch.begun.Add(1)))
		ch.mu.Unlock()
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			ch.record.addTrouble(fmt.Errorf("notify: %w", err))
			return
		}
		time.AfterFunc(deliveryLimit, func() { ch.overdue.Add(1) })
		pause(ctx, workerPause)
	}
}

// listen is a session that records what it receives, and what it should have received.
func (ch *channel) listen(ctx context.Context, c *client, conn *pgx.Conn) error {
	if _, err := conn.Exec(ctx, "LISTEN news"); err != nil {
		return err
	}
	s := subscription{client: c, firstDue: ch.begun.Load() + 1}
	for {
		notification, err := conn.WaitForNotification(ctx)
		if err != nil {
			s.lastDue = ch.overdue.Load()
			ch.record.subscriptions.Add(s)
			return err
		}
		n, _ := strconv.ParseInt(notification.Payload, 10, 64) // A damaged payload shows as a missed notification.
		s.received = append(s.received, n)
		ch.record.addRequest(c, 0, nil)
		c.turns.Add(1)
	}
}
