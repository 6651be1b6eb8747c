package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

const (
	// app is the application's user, password and first database.
	app    = "app"
	insert = "INSERT INTO events DEFAULT VALUES"
	// untilIdle is how long a fleet needs to find that nobody uses it.
	untilIdle = 16 * time.Second
)

// startCluster starts a primary and two standbys. The caller stops them.
func startCluster(ctx context.Context, l *beside.Lab, logStatement string, databases ...string) *pgcluster.Cluster {
	databases = append([]string{app}, databases...)
	c := try.Get(pgcluster.Start(ctx, pgcluster.Options{
		Version: l.Version, Standbys: 2, Auth: "scram-sha-256", Databases: databases,
		Roles: []pgcluster.Role{{Name: app, Password: app}},
		Conf:  map[string]string{"log_statement": logStatement, "log_line_prefix": "%m [%p] %q%u@%d %a ", "max_connections": "200"},
	}))
	for _, database := range databases {
		try.To(c.Primary().ExecIn(ctx, database, "CREATE TABLE events (n int)", "GRANT ALL ON events TO app"))
	}
	try.To(c.CatchUp(ctx))
	return c
}

type fleet []*product.Fencepost

// layFleet prepares members with the file that their program's init writes. edit may be nil.
func layFleet(ctx context.Context, l *beside.Lab, binary string, c *pgcluster.Cluster, size int, edit func(product.Settings)) (f fleet) {
	var hosts, binds []string
	for _, n := range c.Nodes {
		hosts = append(hosts, n.Addr())
	}
	for range size {
		bind, _, err := pgcluster.FreeAddr()
		try.To(err)
		binds = append(binds, bind)
	}
	for i, bind := range binds {
		dir := try.Get(program.Folder(l.Dir, "member", nil))
		settings := try.Get(product.Init(ctx, binary, filepath.Join(dir, "init.toml"),
			"--hosts", strings.Join(hosts, ","), "--user", app, "--password", app))
		delete(settings["fencepost"], "listen_port")
		delete(settings["fencepost"], "admin_http")
		if size > 1 {
			settings["fleet"] = product.FleetSection("bench", fmt.Sprint("m", i+1), i+1, size, bind, binds)
		}
		if edit != nil {
			edit(settings)
		}
		f = append(f, try.Get(product.Lay(product.Config{Program: binary, Dir: dir, Settings: settings, Session: true})))
	}
	return f
}

func (f fleet) kill() {
	for _, m := range f {
		if m.Running() {
			try.To(m.Kill())
		}
	}
}

func (f fleet) cpuTime() (sum time.Duration) {
	for _, m := range f {
		sum += try.Get(pgcluster.CPUTime(m.Process().PID()))
	}
	return sum
}

func connect(ctx context.Context, m *product.Fencepost, database string) (*pgx.Conn, error) {
	return pgx.Connect(ctx, fmt.Sprintf("postgres://app:app@%s/%s?sslmode=disable&application_name=client", m.Addr, database))
}

// load is a set of clients that repeat a statement.
type load []func()

func (l *load) add(ctx context.Context, m *product.Fencepost, database, sql string, delay, every time.Duration) {
	conn := try.Get(connect(ctx, m, database))
	var failure error
	stop := poll.Start(delay, every, func(context.Context) {
		if _, err := conn.Exec(ctx, sql); err != nil {
			failure = err
		}
	})
	*l = append(*l, func() {
		stop()
		pgcluster.HangUp(conn)
		try.To(failure)
	})
}

// stop ends the scene if a statement has failed.
func (l *load) stop() {
	for _, stop := range *l {
		stop()
	}
}

func stopCluster(c *pgcluster.Cluster) { try.To(c.Stop()) }
