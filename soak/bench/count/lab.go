package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

const (
	role     = "app"
	password = "count"
	database = "app"
	// waitLimit is generous, because it only has to end a run that hangs.
	waitLimit = 5 * time.Minute
)

// lab is what every measurement needs. Its methods end the run by package try.
type lab struct {
	options
	loads   []load
	dir     string // for the results; it is emptied before a run
	program string
	server  *pgcluster.Node
}

func run(ctx context.Context, measurement string, o options) (err error) {
	defer try.Catch(&err)
	if o.update && o.only+o.settings != "" {
		return errors.New("the baseline is for all loads and the default settings, so -update excludes -only and -set")
	}
	l := &lab{options: o, loads: try.Get(chooseLoads(o.only)), dir: filepath.Join("out", "count", measurement)}
	try.To(os.RemoveAll(l.dir))
	try.To(os.MkdirAll(l.dir, 0o755))
	l.program = try.Get(product.Build(ctx, o.fencepost, filepath.Dir(l.dir)))

	cluster := try.Get(pgcluster.Start(ctx, pgcluster.Options{
		Version: pgcluster.StandIn("18"),
		Conf:    map[string]string{"autovacuum": "off"},
		Roles:   []pgcluster.Role{{Name: role}},
	}))
	defer cluster.Stop() //nolint:errcheck // How it ends is not measured.
	l.server = cluster.Primary()
	try.To(l.server.Exec(ctx, l.server.CreateDatabase(database)+" OWNER "+role))
	try.To(l.server.ExecIn(ctx, database, "SET ROLE "+role, schema))
	measurements[measurement](l, ctx)
	return nil
}

// config is a Fencepost in front of one server, with further lines of [fencepost].
func (l *lab) config(name, serverAddr, lines string) product.Config {
	settings := product.Settings{
		"fencepost": {"auth_type": "trust", "admin_users": []string{role}, "pool_mode": "transaction"},
		"shards":    {"main": product.Section{"hosts": []string{serverAddr}, "monitor_user": role}},
		"users":     {role: product.Section{"password": password}},
		"databases": {database: product.Section{"shard": "main"}},
	}
	try.To(settings.Add("[fencepost]\n" + lines))
	try.To(settings.Add("[fencepost]\n" + l.settings))
	return product.Config{Name: name, Program: l.program, Dir: l.dir, SharesDir: true, Settings: settings}
}

// underValgrind adapts a configuration to valgrind, which can follow neither io_uring nor the signals that preempt goroutines.
// The garbage collector is off, because it would make the cost of an allocation depend on chance.
func underValgrind(c product.Config, flags ...string) product.Config {
	c.Settings["fencepost"]["event_loop"] = "epoll"
	c.Env = append(program.Environ("PG", "GO"), "GODEBUG=asyncpreemptoff=1", "GOMAXPROCS=2", "GOGC=off")
	c.Run = func(argv ...string) []string {
		return slices.Concat([]string{"valgrind", "--quiet", "--vgdb=no", "--fair-sched=yes"}, flags, argv)
	}
	return c
}

// awaitCatalog runs transactions until Fencepost has read the catalog, which it does not do for an idle database.
func awaitCatalog(ctx context.Context, f *product.Fencepost, c *client) {
	console := f.OpenConsole()
	defer console.Close()
	err := poll.Within(ctx, waitLimit, 200*time.Millisecond, func() (bool, error) {
		c.run(ctx, loads[0], 1)
		rows, err := console.Run(ctx, "SHOW CATALOG")
		return len(rows) > 0 && rows[0]["state"] == "known", err
	})
	if err != nil {
		try.To(f.Process().Failed(fmt.Errorf("wait for the catalog: %w", err)))
	}
}
