package main

import (
	"context"
	"errors"
	"time"

	"fencepost/soak/rig/try"
)

// This file has the scenarios that measure the server's time for one statement. The parameter of each is the number of its client.

const (
	vote        = `UPDATE votes SET score = -score WHERE post = $1`
	tenVotes    = `UPDATE votes SET score = -score WHERE post BETWEEN 10 * $1 AND 10 * $1 + 9`
	dynamicCall = `SELECT run_dynamic('SELECT ' || $1::int)`
	lockingCall = `SELECT lock_briefly($1)`
)

// turns lets the clients run one after another, so that a server connection changes its client at every statement. The poolers
// alternate every few statements, so a change in the speed of the machine affects both alike.
type turns struct {
	lab *lab
	// clients has those of Fencepost, and then as many of PgBouncer.
	clients []*client
}

const clientsPerTurn = 10

// newTurns also runs the statements until PostgreSQL has settled on their plans.
func (l *lab) newTurns(ctx context.Context, statements ...string) turns {
	l.awaitCatalog(ctx)
	t := turns{lab: l}
	for _, p := range l.poolers() {
		for range clientsPerTurn {
			t.clients = append(t.clients, p.newClient(firstDatabase))
		}
	}
	for _, sql := range statements {
		t.measure(ctx, sql, 500*time.Millisecond)
	}
	return t
}

// statementCost is the server's mean time for a statement, in microseconds. reading is not a part of fencepost.
type statementCost struct{ fencepost, pgbouncer, reading float64 }

func (c statementCost) checking() float64 { return c.fencepost - c.pgbouncer }

func (t turns) measure(ctx context.Context, sql string, duration time.Duration) statementCost {
	before := t.lab.snapshot(ctx)
	statements := 0
	for statements == 0 || time.Since(before.at) < duration {
		for i, c := range t.clients {
			try.To(c.exec(ctx, sql, i))
		}
		statements += clientsPerTurn
	}
	t.lab.awaitIdle(ctx) // The check of a session runs after its client has the answer.
	u := t.lab.usageSince(ctx, before)
	mean := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(statements) }
	return statementCost{fencepost: mean(u.fencepost.pool), pgbouncer: mean(u.pgbouncer.pool), reading: mean(u.reading)}
}

func (l *lab) measureWrite(ctx context.Context) {
	duration := l.options.duration / 2
	t := l.newTurns(ctx, vote, tenVotes)
	for _, write := range []struct{ name, sql string }{{"one row", vote}, {"ten rows", tenVotes}} {
		l.progress("%s: measuring for %s", write.name, duration)
		c := t.measure(ctx, write.sql, duration)
		l.report.compare(write.name+": server's CPU in the pool", microseconds, c.fencepost, c.pgbouncer, noAim)
		l.report.add(write.name+": server reads the catalog", microseconds, c.reading, noAim)
		l.report.add(write.name+": both over PgBouncer's", ratio, (c.fencepost+c.reading)/c.pgbouncer, maxWriteRatio)
	}
	l.reportAftermath(ctx)
}

func (l *lab) measureLocks(ctx context.Context) {
	r, duration := l.report, l.options.duration
	t := l.newTurns(ctx, lockingCall, dynamicCall)
	measure := func(name, sql string, d time.Duration) statementCost {
		l.progress("%s: measuring for %s", name, d)
		c := t.measure(ctx, sql, d)
		r.compare(name+": server's CPU", microseconds, c.fencepost, c.pgbouncer, noAim)
		return c
	}
	lockingAlone := measure("advisory lock, alone", lockingCall, duration/20)
	dynamicAlone := measure("dynamic SQL, alone", dynamicCall, duration/5)
	if dynamicAlone.checking() <= 0 {
		try.To(errors.New("the check of a session took no measurable time, so there is nothing to compare"))
	}

	try.Get(l.server.admin.Exec(ctx, `SELECT count(pg_advisory_lock(i)) FROM generate_series(1, $1::int) AS i`, foreignLocks))
	dynamicBeside := measure("dynamic SQL, beside the locks", dynamicCall, duration/2)
	lockingBeside := measure("advisory lock, beside the locks", lockingCall, duration/20)

	r.add("check after dynamic SQL: beside over alone", ratio, dynamicBeside.checking()/dynamicAlone.checking(), maxLeftoversRatio)
	// PostgreSQL can list the advisory locks of a session only together with all other locks.
	r.add("check after an advisory lock: beside over alone", ratio, lockingBeside.checking()/lockingAlone.checking(), noAim)
	l.reportAftermath(ctx)
}
