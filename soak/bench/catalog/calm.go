package main

import (
	"context"
	"time"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// This file has the scenarios with a light, steady load and no DDL.

const (
	// writers is more than a pool has connections, so that pinned clients would make others fail.
	writers      = 2 * poolSize
	writerPeriod = 2 * time.Second
	// lightUsePeriod is just above the default of catalog_interval, so each statement finds that its catalog has expired.
	lightUsePeriod = 11 * time.Second
	// firstReadLimit is how long the budget may take to pay for the first read of one database.
	firstReadLimit = time.Second
)

// job is the statement that one client of each pooler repeats.
type job struct{ database, sql string }

// measureTenants has no aim for the checks. They follow dynamic SQL, so they are needed with any catalog and grow with the writes.
func (l *lab) measureTenants(ctx context.Context) {
	l.measureCalm(ctx, l.writerJobs(writeToTenant), writerPeriod, noAim)
}

func (l *lab) measurePartitions(ctx context.Context) {
	l.measureCalm(ctx, l.writerJobs(writeToPartition), writerPeriod, maxCalmPercent)
}

func (l *lab) measureDatabases(ctx context.Context) {
	var jobs []job
	for i := range l.server.databases {
		jobs = append(jobs, job{databaseName(i), plainRead})
	}
	l.measureCalm(ctx, jobs, lightUsePeriod, maxCalmPercent)
}

// writerJobs spreads the writers over the tenants or partitions.
func (l *lab) writerJobs(writeTo func(int) string) (jobs []job) {
	for i := range writers {
		jobs = append(jobs, job{firstDatabase, writeTo(i * l.server.size / writers)})
	}
	return jobs
}

func (l *lab) measureCalm(ctx context.Context, jobs []job, period time.Duration, aimWithChecks float64) {
	start := l.snapshot(ctx)
	running := newLoad(ctx)
	defer running.stop()
	longest := l.startBystanders(ctx, running)
	l.startJobs(ctx, running, jobs, period)
	l.awaitFirstReads(ctx)
	l.progress("warming up for %s", l.options.warmUp)
	try.To(poll.For(ctx, l.options.warmUp))
	l.awaitCatalog(ctx)
	l.report.add("start: server reads catalogs", milliseconds, figures.Milliseconds(l.usageSince(ctx, start).reading), noAim)
	l.measureShares(ctx, "calm", l.options.duration, maxCalmPercent, aimWithChecks)
	running.stop()
	l.reportWaits(longest)
	l.reportAftermath(ctx)
}

// awaitFirstReads waits until the catalog of every database has been read once, and reports how long that took.
func (l *lab) awaitFirstReads(ctx context.Context) {
	began := time.Now()
	limit := catalogLimit + time.Duration(l.server.databases)*firstReadLimit
	err := poll.Within(ctx, limit, 5*time.Second, func() (bool, error) {
		read := 0
		for _, row := range try.Get(l.product.Console(ctx, "SHOW CATALOG")) {
			if row["state"] == "known" || row["state"] == "outdated" {
				read++
			}
		}
		l.progress("catalogs read: %d of %d", read, l.server.databases)
		return read >= l.server.databases, nil
	})
	l.report.problems.If(err != nil, "%s: wait for the first reads: %v", l.report.scenario, err)
	l.report.add("start: until every catalog is read", milliseconds, figures.Milliseconds(time.Since(began)), noAim)
}

// startJobs logs the clients in one after another, and then spreads their statements evenly over the period.
func (l *lab) startJobs(ctx context.Context, running *load, jobs []job, period time.Duration) {
	l.progress("connecting clients: %d for each pooler", len(jobs))
	var actions []func()
	for _, j := range jobs {
		for _, p := range l.poolers() {
			c := p.newClient(j.database)
			try.To(c.exec(ctx, plainRead))
			actions = append(actions, func() { c.attempt(ctx, j.sql) })
		}
	}
	for i, action := range actions {
		running.repeat(period*time.Duration(i)/time.Duration(len(actions)), period, action)
	}
}

// measureShares reports what the running load costs, in percent of one core.
func (l *lab) measureShares(ctx context.Context, phase string, duration time.Duration, aim, aimWithChecks float64) {
	l.progress("%s: measuring for %s", phase, duration)
	before := l.snapshot(ctx)
	try.To(poll.For(ctx, duration))
	u := l.usageSince(ctx, before)
	r, share := l.report, u.percentOfCore
	r.add(phase+": logins to read a catalog", count, float64(u.readers), noAim)
	r.add(phase+": other server logins", count, float64(u.poolLogins), noAim)
	r.compare(phase+": pooler's CPU", percent, share(u.fencepost.process), share(u.pgbouncer.process), noAim)
	r.compare(phase+": server's CPU in the pools", percent, share(u.fencepost.pool), share(u.pgbouncer.pool), noAim)
	r.add(phase+": server checks sessions", percent, share(u.checking()), noAim)
	r.add(phase+": server reads catalogs", percent, share(u.reading), aim)
	r.add(phase+": checks and reads together", percent, share(u.reading+max(0, u.checking())), aimWithChecks)
}

// reportAftermath reports memory, errors and pins. It must be the last step of a scenario, because it leaves the pools full.
func (l *lab) reportAftermath(ctx context.Context) {
	r := l.report
	r.compare("peak growth of memory", megabytes, l.fencepost.growthMB(), l.pgbouncer.growthMB(), maxGrowthMB)
	ours, theirs := l.fencepost.failures.All(), l.pgbouncer.failures.All()
	r.compare("failed statements", count, float64(len(ours)), float64(len(theirs)), 0)
	for _, failures := range [][]error{ours, theirs} {
		if len(failures) > 0 {
			*r.problems = append(*r.problems, r.scenario+": first failure: "+failures[0].Error())
		}
	}
	// To fill the pool of every database would take too many connections, so the metric has to speak for the others.
	r.add("pinned clients in /metrics", count, try.Get(l.product.Metrics(ctx)).Sum("fencepost_pool_pinned"), 0)
	r.compare("connections that idle clients keep", count, l.fencepost.pinnedConnections(ctx), l.pgbouncer.pinnedConnections(ctx), 0)
}
