package main

import (
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// Each pooler logs in with a role of its own, so that the server's processes can be told apart. Both are members of ownerRole.
const (
	fencepostRole = "through_fencepost"
	pgbouncerRole = "through_pgbouncer"
	ownerRole     = "app"
)

var firstDatabase = databaseName(0)

func databaseName(i int) string { return fmt.Sprint("db", i) }

// server is a running PostgreSQL.
type server struct {
	*pgcluster.Node
	cluster *pgcluster.Cluster
	// schema is nil until it has been built.
	schema          *schema
	size, databases int
	// admin stays open, because a connection that ends would count as a read of the catalog.
	admin *pgx.Conn
	// background are the children of the postmaster that were there before any pooler.
	background []int
}

func (l *lab) startServer(ctx context.Context, contents *schema) {
	s := &server{size: l.options.scaled(contents.fullSize), databases: 1}
	if contents.isCopied {
		s.databases = s.size
	}
	settings := map[string]string{
		"max_connections":    strconv.Itoa(2*s.databases + 100),
		"shared_buffers":     "512MB",
		"autovacuum":         "off", // Its workers would count as reads of the catalog.
		"checkpoint_timeout": "1h",
		"log_connections":    "on",
	}
	maps.Copy(settings, contents.settings)
	roles := []pgcluster.Role{
		{Name: ownerRole},
		{Name: fencepostRole, Attributes: "IN ROLE " + ownerRole},
		{Name: pgbouncerRole, Attributes: "IN ROLE " + ownerRole},
	}
	s.cluster = try.Get(pgcluster.Start(ctx, pgcluster.Options{Version: l.options.version, Conf: settings, Roles: roles}))
	s.Node = s.cluster.Primary()
	l.server = s
	s.admin = try.Get(s.Connect(ctx, "postgres"))
	l.build(ctx, contents)
	s.schema = contents
	s.background = slices.DeleteFunc(s.Processes(), func(pid int) bool { return pid == s.PID() })
}

func (l *lab) stopServer() {
	if l.server == nil {
		return
	}
	pgcluster.HangUp(l.server.admin)
	if err := l.server.cluster.Stop(); err != nil {
		l.progress("stop PostgreSQL: %v", err)
	}
	l.server = nil
}

// vacuumCatalogs does what autovacuum would have done after so much DDL.
const vacuumCatalogs = `VACUUM (ANALYZE) pg_class, pg_attribute, pg_attrdef, pg_type, pg_proc, pg_trigger, pg_constraint, pg_index,
	pg_inherits, pg_partitioned_table, pg_depend, pg_shdepend, pg_namespace, pg_sequence`

func (l *lab) build(ctx context.Context, contents *schema) {
	s := l.server
	try.To(s.Exec(ctx, s.CreateDatabase(firstDatabase)+" OWNER "+ownerRole))
	try.To(s.ExecIn(ctx, firstDatabase, "SET ROLE "+ownerRole, plainTable, contents.base))
	if contents.parts != nil {
		l.execOnAllCores(ctx, firstDatabase, ownerRole, contents.parts(s.size))
	}
	try.To(s.ExecIn(ctx, firstDatabase, vacuumCatalogs))
	var copies []string
	for i := 1; i < s.databases; i++ {
		copies = append(copies, s.CreateDatabase(databaseName(i))+" TEMPLATE "+firstDatabase)
	}
	l.execOnAllCores(ctx, "postgres", pgcluster.Superuser, copies)
	try.To(s.Exec(ctx, "CHECKPOINT"))
}

func (l *lab) execOnAllCores(ctx context.Context, database, role string, statements []string) {
	// DDL gets slower as the caches of its session fill up, so each connection runs only a few of the statements.
	const perConnection = 10
	const maxConnections = 8
	var done atomic.Int64
	stopProgress := poll.Start(10*time.Second, 10*time.Second, func(context.Context) {
		l.progress("%d %% built", 100*int(done.Load())/max(1, len(statements)))
	})
	defer stopProgress()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(min(runtime.NumCPU(), maxConnections))
	for chunk := range slices.Chunk(statements, perConnection) {
		group.Go(func() error {
			defer done.Add(int64(len(chunk)))
			return l.server.ExecIn(ctx, database, append([]string{"SET ROLE " + role}, chunk...)...)
		})
	}
	try.To(group.Wait())
}
