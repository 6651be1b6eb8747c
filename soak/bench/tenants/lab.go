package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/pgbouncer"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

const (
	maxClients = 2000
	userPrefix = "tenant"
	database   = "postgres"
)

// startPooler starts one of the two poolers in front of a server, and returns its address.
type startPooler func(ctx context.Context, l *beside.Lab, s scene, server string) (string, *program.Process)

// play runs a scene with a server and a pooler of its own. It ends the run at an error, through package try.
func play(ctx context.Context, l *beside.Lab, s scene, start startPooler) result {
	cluster := try.Get(pgcluster.Start(ctx, pgcluster.Options{Version: l.Version, Conf: map[string]string{"log_connections": "on"}}))
	defer cluster.Stop() //nolint:errcheck // Its data is of no further use.
	server := cluster.Primary()
	try.To(server.Exec(ctx, "CREATE USER "+strings.Join(s.users(), "; CREATE USER ")))
	addr, pooler := start(ctx, l, s, server.Addr())
	defer pooler.Kill() //nolint:errcheck // How it ends is not measured.
	clients := try.Get(connectClients(ctx, s, addr))
	if logins := countLogins(server); logins < s.pools {
		try.To(fmt.Errorf("the server's log shows only %d logins for %d pools", logins, s.pools))
	}

	counts := time.Now().Add(warmUp)
	awaitEnd := startLoad(ctx, clients, counts)
	poll.At(counts, ctx.Done())
	earlyLogins := countLogins(server)
	awaitEnd()
	try.To(ctx.Err())
	try.To(pooler.Alive())

	r := result{logins: countLogins(server) - earlyLogins, served: make([]int, s.busy)}
	for _, c := range clients {
		r.add(c)
		_ = c.conn.Close(ctx) // Its transactions have been counted.
	}
	return r
}

// countLogins returns those in the server's log so far, including the pooler's logins for its own queries.
func countLogins(server *pgcluster.Node) int {
	return strings.Count(server.Log(), "connection authorized: user="+userPrefix)
}

func startFencepost(ctx context.Context, l *beside.Lab, s scene, server string) (string, *program.Process) {
	users := product.Section{}
	for _, name := range s.users() {
		users[name] = product.Section{"password": "unused"}
	}
	return l.StartFencepost(ctx, product.Settings{
		"fencepost": {"auth_type": "trust", "pool_mode": "transaction", "default_pool_size": s.limit, "max_db_connections": s.limit,
			"max_client_conn": maxClients},
		"shards":    {"main": product.Section{"hosts": product.AnyRole(server)}},
		"users":     users,
		"databases": {database: product.Section{"shard": "main"}},
	})
}

func startPgBouncer(ctx context.Context, l *beside.Lab, s scene, server string) (string, *program.Process) {
	const format = "pool_mode = transaction\ndefault_pool_size = %d\nmax_db_connections = %[1]d\nmax_client_conn = %d\n"
	users := s.users()
	return l.StartPgBouncer(ctx, pgbouncer.Config{Server: server, Database: database, User: users[0], MoreUsers: users[1:],
		More: fmt.Sprintf(format, s.limit, maxClients)})
}
