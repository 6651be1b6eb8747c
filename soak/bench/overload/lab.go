package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/prometheus/procfs"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/pgbouncer"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

const (
	poolSize   = 10
	maxClients = 5000
	user       = "app"
	database   = "postgres"
)

// arm is a pooler and its settings.
type arm struct {
	name        string
	isPgBouncer bool
	quickSize   int
	loops       int
}

// baseline is the place among the arms of the one with which those with quick_pool_size are compared.
const baseline = 1

var arms = []arm{
	{name: "PgBouncer", isPgBouncer: true},
	{name: "Fencepost", loops: 1},
	{name: "quick_pool_size = 2", quickSize: 2, loops: 1},
	{name: "and two loops", quickSize: 2, loops: 2},
}

// lab has the programs of a run. Its functions that return no error end the scene through package try.
type lab struct{ *beside.Lab }

// result is what came of a scene on one arm.
type result struct {
	outcomes  []*outcome // in the order of the scene's applications
	peakBytes uint64     // the pooler's resident memory
}

// play runs a scene with a server and a pooler of its own.
func (l *lab) play(ctx context.Context, s scene, a arm) (r result) {
	cluster := l.startServer(ctx, s)
	defer cluster.Stop() //nolint:errcheck // Its data is of no further use.
	server := cluster.Primary()
	createTables(ctx, server)

	start := l.startFencepost
	if a.isPgBouncer {
		start = l.startPgBouncer
	}
	addr, process := start(ctx, a, server.Addr())
	defer process.Kill() //nolint:errcheck // How it ends is not measured.

	running := startLoads(ctx, s, addr)
	if s.lock != "" {
		holdLock(ctx, server, s)
	}
	r.outcomes = running.wait()
	try.To(process.Alive())
	r.peakBytes = try.Get(try.Get(procfs.NewProc(process.PID())).NewStatus()).VmHWM
	return r
}

func (l *lab) startServer(ctx context.Context, s scene) *pgcluster.Cluster {
	const reserved = 3
	places := 100
	if s.serverIsFull {
		places = poolSize
	}
	settings := map[string]string{"max_connections": strconv.Itoa(places + reserved), "superuser_reserved_connections": strconv.Itoa(reserved), "jit": "off"}
	return try.Get(pgcluster.Start(ctx, pgcluster.Options{Version: l.Version, Conf: settings, Roles: []pgcluster.Role{{Name: user}}}))
}

func createTables(ctx context.Context, server *pgcluster.Node) {
	try.To(server.Exec(ctx, "CREATE TABLE hot AS SELECT 0 AS n; CREATE TABLE calm AS SELECT 0 AS n; GRANT ALL ON hot, calm TO "+user))
}

// holdLock takes the scene's lock after a second, past the pooler, and releases it when the scene ends.
func holdLock(ctx context.Context, server *pgcluster.Node, s scene) {
	conn := try.Get(server.Connect(ctx, database))
	defer conn.Close(ctx)
	try.To(poll.For(ctx, time.Second))
	try.Get(conn.Exec(ctx, "BEGIN; "+s.lock))
	try.To(poll.For(ctx, s.duration-time.Second))
}

func (l *lab) startFencepost(ctx context.Context, a arm, server string) (string, *program.Process) {
	settings := product.Settings{
		"fencepost": {"auth_type": "trust", "pool_mode": "transaction", "default_pool_size": poolSize, "max_client_conn": maxClients,
			"quick_pool_size": a.quickSize, "event_loops": a.loops},
		"shards":    {"main": product.Section{"hosts": product.AnyRole(server)}},
		"users":     {user: product.Section{"password": "unused"}},
		"databases": {database: product.Section{"shard": "main"}},
	}
	return l.StartFencepost(ctx, settings)
}

func (l *lab) startPgBouncer(ctx context.Context, _ arm, server string) (string, *program.Process) {
	settings := fmt.Sprintf("pool_mode = transaction\ndefault_pool_size = %d\nmax_client_conn = %d\n", poolSize, maxClients)
	return l.StartPgBouncer(ctx, pgbouncer.Config{Server: server, Database: database, User: user, More: settings})
}
