package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/procfs"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/pgbouncer"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// poolSize is the default of both poolers.
const poolSize = 20

// pooler is a running Fencepost or PgBouncer, with its clients.
type pooler struct {
	addr, role string
	process    *program.Process
	// startBytes is the resident memory before the first client.
	startBytes uint64
	clients    []*client
	failures   figures.List[error]
	// tablesCreated numbers the tables of createTable.
	tablesCreated int
}

func (l *lab) poolers() []*pooler { return []*pooler{l.fencepost, l.pgbouncer} }

func (l *lab) maxClients() int { return l.server.databases + 200 }

// startFencepost leaves the server unmonitored, so that no query about its role counts as work for the catalog.
func (l *lab) startFencepost(ctx context.Context) *pooler {
	settings := product.Settings{
		"fencepost": {"auth_type": "trust", "admin_users": []string{fencepostRole}, "pool_mode": "transaction",
			"default_pool_size": poolSize, "max_client_conn": l.maxClients()},
		"shards":    {"main": product.Section{"hosts": product.AnyRole(l.server.Addr())}},
		"users":     {fencepostRole: product.Section{"password": "unused"}},
		"databases": {},
	}
	for i := range l.server.databases {
		settings["databases"][databaseName(i)] = product.Section{"shard": "main"}
	}
	dir := try.Get(program.Folder(l.dir, "fencepost", nil))
	l.product = try.Get(product.Start(ctx, product.Config{Program: l.program, Dir: dir, Settings: settings}))
	return newPooler(l.product.Addr, fencepostRole, l.product.Process())
}

func (l *lab) startPgBouncer(ctx context.Context) *pooler {
	addr, _, err := pgcluster.FreeAddr()
	try.To(err)
	dir := try.Get(program.Folder(l.dir, "pgbouncer", l.account))
	settings := fmt.Sprintf("pool_mode = transaction\nmax_prepared_statements = 200\ndefault_pool_size = %d\nmax_client_conn = %d\n",
		poolSize, l.maxClients())
	process := try.Get(pgbouncer.Start(pgbouncer.Config{Name: "pgbouncer", Argv: l.pgbouncerArgv, Dir: dir, Addr: addr,
		Server: l.server.Addr(), Database: "*", User: pgbouncerRole, More: settings, As: l.account}))
	try.To(process.Listening(ctx, 30*time.Second, addr))
	return newPooler(addr, pgbouncerRole, process)
}

func newPooler(addr, role string, process *program.Process) *pooler {
	p := &pooler{addr: addr, role: role, process: process}
	p.startBytes = p.status().VmRSS
	return p
}

func (p *pooler) stop() {
	for _, c := range p.clients {
		c.session.Close()
	}
	_ = p.process.Kill() // How it ends is not measured.
}

func (p *pooler) status() procfs.ProcStatus {
	try.To(p.process.Alive())
	process := try.Get(procfs.NewProc(p.process.PID()))
	return try.Get(process.NewStatus())
}

// growthMB is how far the peak of the resident memory is above its value at the start.
func (p *pooler) growthMB() float64 {
	return (float64(p.status().VmHWM) - float64(p.startBytes)) / 1e6
}

// isCatalogKnown reports whether Fencepost has a current catalog of the first database. It only decides when to measure.
func (l *lab) isCatalogKnown(ctx context.Context) bool {
	return slices.ContainsFunc(try.Get(l.product.Console(ctx, "SHOW CATALOG")), func(row product.Row) bool {
		return row["database"] == firstDatabase && row["state"] == "known"
	})
}

// catalogLimit is how long a scenario waits for a current catalog.
const catalogLimit = 3 * time.Minute

// awaitCatalog runs statements until the catalog is current, because Fencepost does not read that of an idle database. If that does not
// happen, the scenario goes on and measures what it costs to have no catalog.
func (l *lab) awaitCatalog(ctx context.Context) {
	c := l.fencepost.newClient(firstDatabase)
	defer c.session.Close()
	stopProgress := poll.Start(10*time.Second, 10*time.Second, func(context.Context) { l.progress("waiting for the catalog") })
	defer stopProgress()
	err := poll.Within(ctx, catalogLimit, time.Second, func() (bool, error) {
		if l.isCatalogKnown(ctx) {
			return true, nil
		}
		return false, c.exec(ctx, plainRead)
	})
	l.report.problems.If(err != nil, "%s: wait for the catalog: %v", l.report.scenario, err)
}
