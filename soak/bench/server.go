package main

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// startServer starts PostgreSQL and fills pgbench's tables, which then fit into its buffers.
func (l *lab) startServer(ctx context.Context, rep *report) (err error) {
	defer try.Catch(&err)
	progress("starting PostgreSQL and filling pgbench's tables (scale %d)", l.opts.scale)
	connections := directClients + (len(l.opts.arms)+1)*l.opts.pool + 50
	for _, w := range l.opts.worlds() {
		for _, arm := range l.opts.arms {
			if l.opts.serves(arm, w) {
				connections += w.pools
			}
		}
	}
	l.cluster = try.Get(pgcluster.Start(ctx, pgcluster.Options{
		Version:   l.opts.version,
		Databases: []string{database},
		Conf: map[string]string{
			"max_connections":    strconv.Itoa(connections),
			"shared_buffers":     "512MB",
			"autovacuum":         "off", // it would fall on one arm
			"checkpoint_timeout": "1h",
			"max_wal_size":       "4GB",
			"wal_level":          "minimal",
			"max_wal_senders":    "0",
		},
	}))
	primary := l.cluster.Primary()
	var version string
	var major int
	try.To(primary.QueryRow(ctx, "SELECT current_setting('server_version'), current_setting('server_version_num')::int / 10000", &version, &major))
	rep.Versions["postgresql"] = version
	for _, c := range l.opts.cells() {
		if oldest := c.part().oldest; major < oldest {
			return fmt.Errorf("the load %s needs PostgreSQL %d, and this is %s: make postgresql installs it", c, oldest, version)
		}
	}
	try.To(l.fillTables(ctx, primary))
	for _, w := range l.opts.worlds() {
		if w.schema != "" {
			try.To(primary.Exec(ctx, "CREATE DATABASE "+w.database()+" TEMPLATE "+database))
			try.To(primary.ExecIn(ctx, w.database(), schemas[w.schema]...))
		}
	}
	return primary.Exec(ctx, "CHECKPOINT")
}

func (l *lab) fillTables(ctx context.Context, primary *pgcluster.Node) error {
	cmd := exec.CommandContext(ctx, l.opts.pgbench, "-h", primary.Host, "-p", strconv.Itoa(primary.Port), "-U", role, "--initialize", "--quiet",
		"--scale="+strconv.Itoa(l.opts.scale), database)
	cmd.Env = cleanEnv()
	return program.Run(cmd)
}

// startReplicated starts a primary with pgbench's tables and one standby: then the same number of server processes reads in each arm.
func (l *lab) startReplicated(ctx context.Context) (err error) {
	defer try.Catch(&err)
	l.watched = try.Get(pgcluster.Start(ctx, pgcluster.Options{Version: l.opts.version, Standbys: 1, Databases: []string{database}, Conf: map[string]string{
		"max_connections": strconv.Itoa(len(l.opts.arms)*l.opts.pool + 100), "shared_buffers": "256MB", "autovacuum": "off", "checkpoint_timeout": "1h"}}))
	try.To(l.fillTables(ctx, l.watched.Primary()))
	return l.watched.CatchUp(ctx)
}

// startWatched starts the servers that monitors watch in a world: those of its one shard, or the three that all further shards have as their hosts.
func (l *lab) startWatched(ctx context.Context, w world) (err error) {
	if w.standby {
		return l.startReplicated(ctx)
	}
	l.watched, err = pgcluster.Start(ctx, pgcluster.Options{Version: l.opts.version, Standbys: 2, Conf: map[string]string{
		"max_connections": strconv.Itoa(4*w.shards + 20), "autovacuum": "off"}})
	return err
}

// awaitMonitors returns when each watched server has a connection from every shard, the elections are over, and the shards have had the time to find that nobody uses them.
func (l *lab) awaitMonitors(ctx context.Context, w world) error {
	for _, n := range l.watched.Nodes {
		err := poll.Within(ctx, answerLimit, 100*time.Millisecond, func() (all bool, err error) {
			err = n.QueryRow(ctx, fmt.Sprintf("SELECT count(*) >= %d FROM pg_stat_activity WHERE backend_type = 'client backend' AND client_addr IS NOT NULL", w.shards), &all)
			return all, err
		})
		if err != nil {
			return fmt.Errorf("wait for the monitors of %s: %w", n.Addr(), err)
		}
	}
	return poll.For(ctx, 4*time.Second)
}

// serverTime is the CPU time that the servers' processes have used, the ended ones too.
func serverTime(c *pgcluster.Cluster) (sum time.Duration) {
	for _, n := range c.Nodes {
		sum += n.CPUTime()
	}
	return sum
}
