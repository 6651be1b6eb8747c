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

// arm is a pooler with a server and clients of its own. Its methods end the run at an error, through package try.
type arm struct {
	cluster *pgcluster.Cluster
	pooler  *program.Process
	clients []*client
}

// startPooler starts one of the two poolers in front of a server, and returns its address.
type startPooler func(ctx context.Context, l *beside.Lab, s scene, server string) (string, *program.Process)

// play runs a scene through both poolers at the same time, so that other work on the machine disturbs both alike.
func play(ctx context.Context, l *beside.Lab, s scene) (ours, theirs result) {
	var fencepost, bouncer arm
	defer bouncer.stop()
	defer fencepost.stop()
	bouncer.start(ctx, l, s, startPgBouncer)
	fencepost.start(ctx, l, s, startFencepost)

	counts := time.Now().Add(warmUp)
	awaitOurs := startLoad(ctx, fencepost.clients, counts)
	awaitTheirs := startLoad(ctx, bouncer.clients, counts)
	interrupted := poll.For(ctx, time.Until(counts))
	ourEarlyLogins, theirEarlyLogins := fencepost.countLogins(), bouncer.countLogins()
	awaitOurs()
	awaitTheirs()
	try.To(interrupted)
	try.To(ctx.Err())
	return fencepost.result(s, ourEarlyLogins), bouncer.result(s, theirEarlyLogins)
}

func (a *arm) start(ctx context.Context, l *beside.Lab, s scene, start startPooler) {
	options := pgcluster.Options{Version: l.Version, Conf: map[string]string{"log_connections": "on"}}
	a.cluster = try.Get(pgcluster.Start(ctx, options))
	server := a.cluster.Primary()
	try.To(server.Exec(ctx, "CREATE USER "+strings.Join(s.users(), "; CREATE USER ")))
	addr, pooler := start(ctx, l, s, server.Addr())
	a.pooler = pooler
	a.clients = try.Get(connectClients(ctx, s, addr))
}

func (a *arm) stop() {
	if a.pooler != nil {
		_ = a.pooler.Kill() // How it ends is not measured.
	}
	for _, c := range a.clients {
		_ = c.conn.Conn().Close() // Its pooler is gone.
	}
	if a.cluster != nil {
		_ = a.cluster.Stop() // Its data is of no further use.
	}
}

// countLogins returns those in the server's log so far, including the pooler's logins for its own queries.
func (a *arm) countLogins() int {
	return strings.Count(a.cluster.Primary().Log(), "connection authorized: user="+userPrefix)
}

func (a *arm) result(s scene, earlyLogins int) result {
	try.To(a.pooler.Alive())
	if earlyLogins < s.pools {
		try.To(fmt.Errorf("the server's log shows only %d logins for %d pools", earlyLogins, s.pools))
	}
	r := result{logins: a.countLogins() - earlyLogins, served: make([]int, s.busy)}
	for _, c := range a.clients {
		r.add(c)
	}
	return r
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
