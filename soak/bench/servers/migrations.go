package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// This file measures what a server pays while a migration goes through the schemas of all tenants, beside the application's writes.

const (
	tenants, tablesPerTenant = 600, 10
	migrationTime            = 15 * time.Second
	// migrationWarmUp lets the pools open their connections, and the first read of the catalog end.
	migrationWarmUp = 5 * time.Second

	addColumn  = "ALTER TABLE tenant%d.t0 ADD COLUMN c int"
	addTrigger = "CREATE TRIGGER added BEFORE INSERT ON tenant%d.t0 FOR EACH ROW EXECUTE FUNCTION tenant%[1]d.touch()"
)

// migration is a scene. Its statement is a format for the number of a tenant.
type migration struct {
	statement                    string
	maxRatio, maxPercentForReads float64
}

// measure goes on until the catalog is current again, so that work which Fencepost has put off is counted too.
func (m migration) measure(ctx context.Context, l *beside.Lab, binary string) []figure {
	var p pair
	p.fencepost.server = startTenants(ctx, l)
	defer stopCluster(p.fencepost.server)
	p.pgbouncer.server = startTenants(ctx, l)
	defer stopCluster(p.pgbouncer.server)
	defer p.stop()
	p.start(ctx, l, binary, traffic{databases: []string{app}, clientsPerDatabase: 12, statementsASecond: 120, nextStatement: writeToTenant})
	try.To(poll.For(ctx, migrationWarmUp))
	member, server := p.fencepost.members[0], p.fencepost.server.Primary()
	awaitCatalog(ctx, member)

	// A read after DDL has a connection of its own. The pool closes none in this scene, so the processes that end are those of the reads.
	endedBefore := server.EndedCPUTime()
	var untilCurrent time.Duration
	all, period := p.compareCPU(func() {
		m.runThrough(ctx, member.Addr, p.pgbouncer.addrs[0])
		migrated := time.Now()
		awaitCatalog(ctx, member)
		untilCurrent = time.Since(migrated)
	}, m.maxRatio)
	reads := server.EndedCPUTime() - endedBefore
	return append(all,
		figure{name: "% of a core for reads of the catalog", value: 100 * reads.Seconds() / period.Seconds(), aim: m.maxPercentForReads},
		figure{name: "seconds measured", value: period.Seconds()},
		figure{name: "of those, after the migration", value: untilCurrent.Seconds()},
	)
}

// runThrough runs the migration through each of the poolers at the same time.
func (m migration) runThrough(ctx context.Context, addrs ...string) {
	var clients errgroup.Group
	for _, addr := range addrs {
		conn := logIn(ctx, addr, app)
		clients.Go(func() error { return m.run(ctx, conn) })
	}
	try.To(clients.Wait())
}

func (m migration) run(ctx context.Context, conn *pgconn.PgConn) error {
	defer conn.Close(ctx)
	began := time.Now()
	for tenant := range tenants {
		if !poll.At(began.Add(migrationTime*time.Duration(tenant)/tenants), ctx.Done()) {
			return ctx.Err()
		}
		if err := conn.Exec(ctx, fmt.Sprintf(m.statement, tenant)).Close(); err != nil {
			return err
		}
	}
	return nil
}

func awaitCatalog(ctx context.Context, member *product.Fencepost) {
	isKnown := func(row product.Row) bool { return row["state"] == "known" }
	try.To(poll.Within(ctx, 2*time.Minute, 100*time.Millisecond, func() (bool, error) {
		rows, err := member.Console(ctx, "SHOW CATALOG")
		return slices.ContainsFunc(rows, isKnown), err
	}))
}

func writeToTenant() string {
	return fmt.Sprintf("UPDATE tenant%d.t%d SET n = n + 1 WHERE id = 1", rand.IntN(tenants), rand.IntN(tablesPerTenant))
}

// startTenants starts a server with a schema for each tenant. Every table has a harmless trigger.
func startTenants(ctx context.Context, l *beside.Lab) *pgcluster.Cluster {
	// DDL gets slower as the caches of its session fill up.
	const tenantsPerSession = 20
	c := startServer(ctx, l, "none")
	server := c.Primary()
	try.To(server.Exec(ctx, "GRANT CREATE ON DATABASE app TO app"))
	var schemas []string
	for tenant := range tenants {
		schemas = append(schemas, createTenant(tenant))
	}
	for some := range slices.Chunk(schemas, tenantsPerSession) {
		try.To(server.ExecIn(ctx, app, append([]string{"SET ROLE app"}, some...)...))
	}
	try.To(server.ExecIn(ctx, app, "VACUUM ANALYZE", "CHECKPOINT"))
	return c
}

func createTenant(tenant int) string {
	var sql strings.Builder
	fmt.Fprintf(&sql, `CREATE SCHEMA tenant%d; SET LOCAL search_path = tenant%[1]d;
		CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.updated = now(); RETURN NEW; END $$;`, tenant)
	for table := range tablesPerTenant {
		fmt.Fprintf(&sql, `CREATE TABLE t%d (id serial PRIMARY KEY, n int NOT NULL DEFAULT 0, updated timestamptz); INSERT INTO t%[1]d DEFAULT VALUES;
			CREATE TRIGGER touch BEFORE UPDATE ON t%[1]d FOR EACH ROW EXECUTE FUNCTION touch();`, table)
	}
	return sql.String()
}
