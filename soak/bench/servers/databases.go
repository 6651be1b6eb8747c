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
	"fencepost/soak/rig/try"
)

// This file measures what a server pays when a light load is spread over many databases. This tree, the last release and PgBouncer each
// have a server of their own. They run at the same time, so that they meet the same machine.

const (
	tablesPerDatabase = 60
	// warmUp is as long as a budget is saved up for. A member that needs twice its budget has used up its savings by then.
	warmUp, measuredPeriod = time.Minute, 40 * time.Second
	// busyProcesses compete for the processors where the servers are short of CPU.
	busyProcesses = 8
)

// spread is a scene.
type spread struct {
	databases, members int
	isShortOfCPU       bool
}

func spreadScenes() (all []scene) {
	for _, isShortOfCPU := range []bool{false, true} {
		for _, databases := range []int{1, 20, 200} {
			for _, members := range []int{1, 3} {
				s := spread{databases, members, isShortOfCPU}
				all = append(all, scene{s.name(), s.play})
			}
		}
	}
	return all
}

func (s spread) name() string {
	name := fmt.Sprintf("databases-%d-members-%d", s.databases, s.members)
	if s.isShortOfCPU {
		name += "-busy"
	}
	return name
}

// side is a server with its poolers.
type side struct {
	server *pgcluster.Cluster
	addrs  []string
	load   *randomLoad
}

func (s spread) play(ctx context.Context, l *beside.Lab, binaries arms[string]) []figure {
	var sides []*side
	for _, binary := range []string{binaries.present, binaries.released} {
		fencepost := &side{server: s.startServer(ctx, l)}
		defer stopCluster(fencepost.server)
		f := layFleet(ctx, l, binary, fencepost.server, s.members, nil)
		defer f.kill()
		try.To(product.StartAll(ctx, f))
		for _, m := range f {
			fencepost.addrs = append(fencepost.addrs, m.Addr)
		}
		sides = append(sides, fencepost)
	}
	bouncers := &side{server: s.startServer(ctx, l)}
	defer stopCluster(bouncers.server)
	for range s.members {
		addr, process := l.StartPgBouncer(ctx, pgbouncer.Config{Server: bouncers.server.Primary().Addr(), Database: "*", User: app, Password: app,
			More: "pool_mode = transaction\nmax_client_conn = 1000\n"})
		defer process.Kill() //nolint:errcheck // How it ends is not measured.
		bouncers.addrs = append(bouncers.addrs, addr)
	}
	sides = append(sides, bouncers)

	for _, side := range sides {
		side.load = startRandomLoad(ctx, side.addrs, s.databaseNames())
		defer side.load.stop()
	}
	if s.isShortOfCPU {
		defer stopCluster(startBusyServer(ctx, l))
	}
	try.To(poll.For(ctx, warmUp))
	var earlier []reading
	for _, side := range sides {
		earlier = append(earlier, side.read())
	}
	try.To(poll.For(ctx, measuredPeriod))
	return s.figures(sides[0].costSince(earlier[0]), sides[1].costSince(earlier[1]), sides[2].costSince(earlier[2]))
}

func (s spread) databaseNames() []string {
	names := []string{app}
	for i := 1; i < s.databases; i++ {
		names = append(names, fmt.Sprint(app, i))
	}
	return names
}

// startServer turns autovacuum off, because its work would hide a part of the difference between the poolers.
func (s spread) startServer(ctx context.Context, l *beside.Lab) *pgcluster.Cluster {
	c := try.Get(pgcluster.Start(ctx, pgcluster.Options{
		Version: l.Version, Auth: "scram-sha-256", Databases: []string{app}, Roles: []pgcluster.Role{{Name: app, Password: app}},
		Conf: map[string]string{"log_statement": "all", "log_connections": "on", "max_connections": "2000", "autovacuum": "off"},
	}))
	var schema strings.Builder
	for i := range tablesPerDatabase {
		fmt.Fprintf(&schema, "CREATE TABLE t%d (id serial PRIMARY KEY, n int NOT NULL DEFAULT 0); INSERT INTO t%[1]d DEFAULT VALUES;", i)
	}
	try.To(c.Primary().ExecIn(ctx, app, schema.String(), "GRANT ALL ON ALL TABLES IN SCHEMA public TO app"))
	for _, name := range s.databaseNames()[1:] {
		try.To(c.Primary().Exec(ctx, c.Primary().CreateDatabase(name)+" TEMPLATE app"))
	}
	return c
}

// startBusyServer starts a further server, which runs endless statements. Its processes are scheduled like those of the measured ones.
func startBusyServer(ctx context.Context, l *beside.Lab) *pgcluster.Cluster {
	c := try.Get(pgcluster.Start(ctx, pgcluster.Options{Version: l.Version}))
	for range busyProcesses {
		conn := try.Get(c.Primary().Connect(ctx, "postgres"))
		go conn.Exec(ctx, "DO $$BEGIN LOOP END LOOP; END$$") //nolint:errcheck // It ends with an error when the server stops.
	}
	return c
}

// reading has the counters of a side at one moment.
type reading struct {
	at       time.Time
	logBytes int
	cpu      time.Duration
	sent     int64
}

func (s *side) read() reading {
	server := s.server.Primary()
	return reading{at: time.Now(), logBytes: len(server.Log()), sent: s.load.sent.Load(), cpu: server.CPUTime()}
}

// cost is what a server has paid for the load and the poolers.
type cost struct {
	addedTo100, loginsAMinute, percentOfCore float64
}

func (s *side) costSince(earlier reading) cost {
	now := s.read()
	logged := s.server.Primary().Log()[earlier.logBytes:now.logBytes]
	statements := strings.Count(logged, "LOG:  statement: ") + strings.Count(logged, "LOG:  execute ")
	logins := strings.Count(logged, "LOG:  connection authorized: ")
	sent, period := float64(now.sent-earlier.sent), now.at.Sub(earlier.at)
	return cost{
		addedTo100:    100 * (float64(statements) - sent) / sent,
		loginsAMinute: float64(logins) / period.Minutes(),
		percentOfCore: 100 * (now.cpu - earlier.cpu).Seconds() / period.Seconds(),
	}
}

// figures has aims of its own for twenty databases and one member. Elsewhere the aim is the release's figure, with room for chance.
func (s spread) figures(present, released, bouncer cost) []figure {
	row := func(name string, value, released, aimForTwenty, chance float64) figure {
		f := figure{name: name, value: value, released: released, aim: 1.1*released + chance}
		if s.databases == 20 && s.members == 1 {
			f.aim = aimForTwenty
		}
		return f
	}
	fmt.Printf("  Behind PgBouncer: %.1f statements added to 100, %.0f logins a minute, %.1f %% of a core.\n",
		bouncer.addedTo100, bouncer.loginsAMinute, bouncer.percentOfCore)
	return []figure{
		row("statements added to 100", present.addedTo100, released.addedTo100, 15, 0.5),
		row("logins a minute", present.loginsAMinute, released.loginsAMinute, 10, 3),
		row("the server's CPU over PgBouncer's", present.percentOfCore/bouncer.percentOfCore, released.percentOfCore/bouncer.percentOfCore, 1.4, 0.05),
	}
}
