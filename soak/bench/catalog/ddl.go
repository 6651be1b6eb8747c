package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// indexTemporary is one transaction, so that it works through PgBouncer too.
const indexTemporary = `CREATE TEMPORARY TABLE scratch (id int) ON COMMIT DROP; CREATE INDEX ON scratch (id)`

// createTable returns the statement for another new table.
func (p *pooler) createTable() string {
	p.tablesCreated++
	return fmt.Sprintf(`CREATE TABLE t0.%s_%d (id serial PRIMARY KEY, n int CHECK (n > 0), created timestamptz DEFAULT now())`, p.role, p.tablesCreated)
}

// measureDDL measures single statements first, because constant DDL may use up the budget for reading the catalog.
func (l *lab) measureDDL(ctx context.Context) {
	l.progress("ddl: creating tables one at a time")
	l.awaitCatalog(ctx)
	l.measureCreateTable(ctx)

	running := newLoad(ctx)
	defer running.stop()
	longest := l.startBystanders(ctx, running)
	l.startJobs(ctx, running, l.writerJobs(writeToTenant), writerPeriod)
	l.startJobs(ctx, running, []job{{firstDatabase, indexTemporary}}, time.Second/5)
	l.measureShares(ctx, "temporary DDL", l.options.duration/2, noAim, noAim)
	for _, p := range l.poolers() {
		c := p.newClient(firstDatabase)
		running.repeat(0, time.Second, func() { c.attempt(ctx, p.createTable()) })
	}
	l.measureShares(ctx, "real DDL too", l.options.duration/2, noAim, noAim)
	running.stop()
	l.reportWaits(longest)
	l.reportAftermath(ctx)
}

func (l *lab) measureCreateTable(ctx context.Context) {
	const tables = 8
	ours, theirs := l.fencepost.newClient(firstDatabase), l.pgbouncer.newClient(firstDatabase)
	// The first table of a connection fills the caches of its server process, so it is not measured.
	try.To(theirs.exec(ctx, l.pgbouncer.createTable()))
	l.createAndSettle(ctx, ours, 1)
	ourCost, reading := l.createAndSettle(ctx, ours, tables)

	before := l.snapshot(ctx)
	for range tables {
		try.To(theirs.exec(ctx, l.pgbouncer.createTable()))
		try.To(theirs.exec(ctx, plainRead))
	}
	theirCost := l.usageSince(ctx, before).pgbouncer

	aim := noAim
	if l.server.size <= createTableTenants {
		aim = maxCreateTableMS
	}
	mean := func(d time.Duration) float64 { return figures.Milliseconds(d) / tables }
	extra := ourCost.process + ourCost.pool + reading - theirCost.process - theirCost.pool
	l.report.compare("CREATE TABLE: pooler's CPU", milliseconds, mean(ourCost.process), mean(theirCost.process), aim)
	l.report.compare("CREATE TABLE: server's CPU in the pool", milliseconds, mean(ourCost.pool), mean(theirCost.pool), noAim)
	l.report.add("CREATE TABLE: server reads the catalog", milliseconds, mean(reading), noAim)
	l.report.add("CREATE TABLE: all CPU beyond PgBouncer's", milliseconds, mean(extra), aim)
}

// createAndSettle creates tables through Fencepost. After each it waits until the catalog is current again, so that work which was put
// off is counted too. The queries on the console are not counted.
func (l *lab) createAndSettle(ctx context.Context, c *client, tables int) (total cost, reading time.Duration) {
	measure := func(statements ...string) {
		before := l.snapshot(ctx)
		for _, sql := range statements {
			try.To(c.exec(ctx, sql))
		}
		l.awaitIdle(ctx)
		u := l.usageSince(ctx, before)
		total.process += u.fencepost.process
		total.pool += u.fencepost.pool
		reading += u.reading
	}
	for range tables {
		deadline := time.Now().Add(catalogLimit)
		measure(l.fencepost.createTable(), plainRead)
		for !l.isCatalogKnown(ctx) {
			if time.Now().After(deadline) {
				try.To(errors.New("the catalog was not read again after CREATE TABLE"))
			}
			try.To(poll.For(ctx, time.Second))
			measure(plainRead)
		}
	}
	return total, reading
}

// awaitIdle waits until Fencepost and its server processes use next to no CPU.
func (l *lab) awaitIdle(ctx context.Context) {
	const window, idlePercent = 150 * time.Millisecond, 3
	ctx, cancel := context.WithTimeout(ctx, catalogLimit)
	defer cancel()
	for {
		before := l.snapshot(ctx)
		try.To(poll.For(ctx, window))
		u := l.usageSince(ctx, before)
		if u.percentOfCore(u.fencepost.process+u.fencepost.pool+u.reading.Abs()) < idlePercent {
			return
		}
	}
}
