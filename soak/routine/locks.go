package routine

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

// This file has the workers that hold advisory locks: the jobs for a short while, and the leader for life.

const (
	// jobTurns is for how many pauses a job holds its lock.
	jobTurns         = 20
	holdsLeadersLock = "SELECT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND objid = 3 AND pid = pg_backend_pid())"
)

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
	held, err := l.queryBool(ctx, c, conn, "SELECT pg_try_advisory_lock(1)")
	if err != nil || !held {
		return err
	}
	since := time.Now()
	release, isSafe := l.record.takeLock()
	for range jobTurns {
		pause(ctx, workerPause)
		c.turns.Add(1)
	}
	release()
	err = l.confirmLock(ctx, c, conn, "SELECT pg_advisory_unlock(1)")
	if err != nil && isSafe {
		l.record.addLostLock(c, since, err)
	} else {
		l.record.addRequest(c, err)
	}
	pause(ctx, workerPause) // The other job gets its chance.
	return err
}

// startLeader runs the leader until ctx ends or stopLeader is called.
func (l *lab) startLeader(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { l.runSessions(ctx, l.leader, l.lead) })
	l.leader.isStopped = false
	l.stopLeader = func() {
		cancel()
		running.Wait()
		l.leader.isStopped = true
	}
}

// lead is a session that takes an advisory lock, never releases it, and keeps checking that it has it.
func (l *lab) lead(ctx context.Context, c *client, conn *pgx.Conn) error {
	if _, err := conn.Exec(ctx, "SELECT pg_advisory_lock(3)"); err != nil {
		return err
	}
	since := time.Now()
	for ctx.Err() == nil {
		if err := l.confirmLock(ctx, c, conn, holdsLeadersLock); err != nil {
			l.record.addLostLock(c, since, err)
			return err
		}
		l.record.addRequest(c, nil)
		c.turns.Add(1)
		pause(ctx, meanPause)
	}
	return nil
}

// confirmLock runs a query that returns whether the session held its lock.
func (l *lab) confirmLock(ctx context.Context, c *client, conn *pgx.Conn, query string) error {
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	held, err := l.queryBool(ctx, c, conn, query)
	if err == nil && !held {
		return errors.New("the session did not hold its lock any more")
	}
	return err
}

func (l *lab) queryBool(ctx context.Context, c *client, conn *pgx.Conn, query string) (result bool, err error) {
	l.record.beginGap(c)
	err = conn.QueryRow(ctx, query).Scan(&result)
	if err == nil {
		l.record.endGap(c)
	}
	return result, err
}
