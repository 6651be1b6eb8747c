package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// This file measures what a server pays when a light load is spread over many databases. This tree, the last release and PgBouncer each
// have a server of their own. They run at the same time, so that they meet the same machine.

const (
	tablesPerDatabase = 60
	writeEvery        = 7
	// lightLoad and heavyLoad are the statements a second in all databases together.
	lightLoad, heavyLoad = 100, 2000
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

func (s spread) play(ctx context.Context, l *beside.Lab, binaries arms[string]) []figure {
	databases := databaseNames(s.databases)
	var sides []*side
	for range 3 {
		side := &side{server: startDatabases(ctx, l, "all", databases)}
		defer stopCluster(side.server)
		defer side.stop()
		sides = append(sides, side)
	}
	sides[0].startFencepost(ctx, l, binaries.present, s.members, nil)
	sides[1].startFencepost(ctx, l, binaries.released, s.members, nil)
	sides[2].startPgBouncers(ctx, l, s.members)
	for _, side := range sides {
		side.load = startRandomLoad(ctx, side.addrs, spreadTraffic(databases, lightLoad))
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

func databaseNames(count int) []string {
	names := []string{app}
	for i := 1; i < count; i++ {
		names = append(names, fmt.Sprint(app, i))
	}
	return names
}

// spreadTraffic reads and writes the tables that startDatabases creates.
func spreadTraffic(databases []string, statementsASecond int) traffic {
	return traffic{databases: databases, clientsPerDatabase: 3, statementsASecond: statementsASecond, nextStatement: readOrWrite}
}

func readOrWrite() string {
	format := "SELECT n FROM t%d WHERE id = 1"
	if rand.IntN(writeEvery) == 0 {
		format = "UPDATE t%d SET n = n + 1 WHERE id = 1"
	}
	return fmt.Sprintf(format, rand.IntN(tablesPerDatabase))
}

// startDatabases starts a server whose databases all have the same tables.
func startDatabases(ctx context.Context, l *beside.Lab, logStatement string, databases []string) *pgcluster.Cluster {
	c := startServer(ctx, l, logStatement)
	var schema strings.Builder
	for i := range tablesPerDatabase {
		fmt.Fprintf(&schema, "CREATE TABLE t%d (id serial PRIMARY KEY, n int NOT NULL DEFAULT 0); INSERT INTO t%[1]d DEFAULT VALUES;", i)
	}
	try.To(c.Primary().ExecIn(ctx, app, schema.String(), "GRANT ALL ON ALL TABLES IN SCHEMA public TO app"))
	for _, name := range databases[1:] {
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

// ratioChance is by how much two runs of one program can differ in a ratio of CPU times.
const ratioChance = 0.05

// noWorseThan returns the aim for a figure that must not exceed the release's, with room for chance.
func noWorseThan(released, chance float64) float64 { return 1.1*released + chance }

// figures has aims of its own for twenty databases and one member. Elsewhere the aim is the release's figure, with room for chance.
func (s spread) figures(present, released, bouncer cost) []figure {
	row := func(name string, value, released, aimForTwenty, chance float64) figure {
		f := figure{name: name, value: value, released: released, aim: noWorseThan(released, chance)}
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
		{name: "% of a core added", value: present.percentOfCore - bouncer.percentOfCore, released: released.percentOfCore - bouncer.percentOfCore},
		row("the server's CPU over PgBouncer's", present.percentOfCore/bouncer.percentOfCore, released.percentOfCore/bouncer.percentOfCore, 1.4, ratioChance),
	}
}
