package kubernetes

import (
	"context"
	_ "embed" // The manifest and the script are embedded as single files.
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
)

// This file manages PostgreSQL. Standbys follow the primary by its address, so that only Fencepost depends on the cache of CoreDNS.

const (
	appUser     = "app"
	appDatabase = "shop"
)

// servers are the names of the pods. The first two take turns as the primary.
var servers = []string{"pg-0", "pg-1", "pg-2"}

var (
	//go:embed servers.yaml
	serversManifest []byte
	//go:embed server.sh
	serverScript []byte
)

// hostsOf returns the DNS names of servers.
func hostsOf(names []string) (hosts []string) {
	for _, name := range names {
		hosts = append(hosts, name+".pg")
	}
	return hosts
}

func (l *lab) startServers(ctx context.Context) {
	l.kubectl(ctx, "create", "configmap", "server", "--from-file", l.writeFile("server.sh", serverScript))
	l.kubectl(ctx, "create", "--validate=false", "--filename", l.writeFile("servers.yaml", serversManifest))
	for _, name := range servers {
		await(ctx, patience, name+" runs", func() bool { return l.pods.named(name).isReady() })
	}
	l.createDatabase(ctx)
}

// createDatabase makes a new cluster, with a new system identifier, in the place of any earlier one.
func (l *lab) createDatabase(ctx context.Context) {
	l.book = nil
	l.primary = servers[0]
	l.control(ctx, l.primary, "create")
	l.execute(ctx, l.primary, "postgres",
		fmt.Sprintf("CREATE USER %s PASSWORD '%s'", appUser, l.password),
		fmt.Sprintf("CREATE DATABASE %s OWNER %s", appDatabase, appUser))
	l.execute(ctx, l.primary, appDatabase, "SET ROLE "+appUser, ledger.Table, pools.Schema)
	l.book = ledger.NewBook()
	for _, standby := range l.standbys() {
		l.control(ctx, standby, "copy", l.addressOf(l.primary))
	}
	l.awaitStandbys(ctx)
}

func (l *lab) standbys() []string {
	return slices.DeleteFunc(slices.Clone(servers), func(name string) bool { return name == l.primary })
}

func (l *lab) addressOf(server string) string { return l.pods.named(server).Status.PodIP }

// control calls a function of server.sh.
func (l *lab) control(ctx context.Context, server string, call ...string) {
	l.kubectl(ctx, append([]string{"exec", server, "--", "sh", "/script/server.sh"}, call...)...)
}

// connectToServer logs in as the superuser, and waits for a server that is starting.
func (l *lab) connectToServer(ctx context.Context, server, database string) (conn *pgx.Conn) {
	url := fmt.Sprintf("postgresql://postgres@%s/%s?sslmode=disable&connect_timeout=10", l.addressOf(server), database)
	var err error
	becomesTrue(ctx, 30*time.Second, func() bool {
		conn, err = pgx.Connect(ctx, url)
		return err == nil
	})
	try.To(err)
	return conn
}

func (l *lab) execute(ctx context.Context, server, database string, statements ...string) {
	conn := l.connectToServer(ctx, server, database)
	defer pgcluster.HangUp(conn)
	for _, statement := range statements {
		try.Get(conn.Exec(ctx, statement))
	}
}

// redirect makes a running standby follow the primary at its present address.
func (l *lab) redirect(ctx context.Context, standby string) {
	setting := fmt.Sprintf("ALTER SYSTEM SET primary_conninfo = 'host=%s'", l.addressOf(l.primary))
	l.execute(ctx, standby, "postgres", setting, "SELECT pg_reload_conf()")
}

// awaitStandbys returns when all are streaming. A clean shutdown of the primary then sends them all of its WAL.
func (l *lab) awaitStandbys(ctx context.Context) {
	conn := l.connectToServer(ctx, l.primary, "postgres")
	defer pgcluster.HangUp(conn)
	await(ctx, patience, "both standbys are streaming", func() bool {
		var streaming int
		try.To(conn.QueryRow(ctx, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'").Scan(&streaming))
		return streaming == len(l.standbys())
	})
}

// checkLedger compares the primary's rows with what the applications were told. The load must be stopped.
func (l *lab) checkLedger(ctx context.Context) {
	if l.book == nil {
		return
	}
	conn := l.connectToServer(ctx, l.primary, appDatabase)
	defer pgcluster.HangUp(conn)
	found := ledger.Found{}
	try.To(found.Read(ctx, conn, 0, ledger.TableQuery))
	l.record.addLedger(l.book, found)
}
