package main

import (
	"context"
	"fmt"
	"maps"
	"math"
	"strings"
	"time"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// usage is what the servers have logged in a period, and the percentages of a core that were used in it.
type usage struct {
	seconds          float64
	logs             []string // in the order of the nodes
	servers, members float64
}

func observe(ctx context.Context, c *pgcluster.Cluster, f fleet, period time.Duration) usage {
	var offsets []int
	var servers time.Duration
	for _, n := range c.Nodes {
		offsets = append(offsets, len(n.Log()))
		servers -= n.CPUTime()
	}
	members := -f.cpuTime()
	began := time.Now()
	try.To(poll.For(ctx, period))
	members += f.cpuTime()
	var u usage
	for i, n := range c.Nodes {
		u.logs = append(u.logs, n.Log()[offsets[i]:])
		servers += n.CPUTime()
	}
	u.seconds = time.Since(began).Seconds()
	u.servers = 100 * servers.Seconds() / u.seconds
	u.members = 100 * members.Seconds() / u.seconds
	return u
}

// readerName is the application_name of a connection that Fencepost opens to read a catalog.
const readerName = "fencepost catalog"

// isOf reports whether a line of a server's log is for an application_name. A check of the catalog counts as the reader's on any connection.
func isOf(line, application string) bool {
	if strings.Contains(line, "/* fencepost: catalog */") {
		return application == readerName
	}
	return strings.Contains(line, " "+application+" LOG: ")
}

// rates counts what a node has logged in a second for an application_name. One query can have several statements.
func (u usage) rates(node int, application string) (queries, statements float64) {
	for line := range strings.Lines(u.logs[node]) {
		if isOf(line, application) {
			queries++
			statements += float64(1 + strings.Count(strings.TrimRight(line, ";\n"), ";"))
		}
	}
	return queries / u.seconds, statements / u.seconds
}

// probes measures a fleet while it is idle, and while each member has ten writes a second.
func probes(size int) measure {
	const period, mostQueries, mostGigabytes = 10 * time.Second, 50, 0.3
	rows := func(state string, u usage, aim float64) []figure {
		primary, _ := u.rates(0, "fencepost monitor")
		standby, _ := u.rates(1, "fencepost monitor")
		bytesADay := float64(len(u.logs[1])) / u.seconds * 24 * 3600
		return []figure{
			{name: state + ": queries a second to the primary", value: math.Round(primary), aim: aim},
			{name: state + ": queries a second to a standby", value: math.Round(standby), aim: aim},
			{name: state + ": that standby's log, GB a day for each member", value: bytesADay / 1e9 / float64(size), aim: mostGigabytes},
			{name: state + ": % of a core on the servers", value: u.servers},
			{name: state + ": % of a core on the members", value: u.members},
		}
	}
	return func(ctx context.Context, l *beside.Lab, binary string) []figure {
		c := startCluster(ctx, l, "all")
		defer stopCluster(c)
		f := layFleet(ctx, l, binary, c, size, nil)
		defer f.kill()
		try.To(product.StartAll(ctx, f))
		try.To(poll.For(ctx, untilIdle))
		idle := rows("idle", observe(ctx, c, f, period), float64(size))

		var clients load
		defer clients.stop()
		for _, m := range f {
			clients.add(ctx, m, app, insert, 0, 100*time.Millisecond)
		}
		try.To(poll.For(ctx, 2*time.Second))
		return append(idle, rows("busy", observe(ctx, c, f, period), mostQueries)...)
	}
}

// catalogReads spreads 7.5 reads a second over three members and ten databases. A writer keeps the catalogs from staying current for free.
func catalogReads(ctx context.Context, l *beside.Lab, binary string) []figure {
	const every = 4 * time.Second
	databases := []string{app}
	for i := range 9 {
		databases = append(databases, fmt.Sprint(app, i))
	}
	c := startCluster(ctx, l, "all", databases[1:]...)
	defer stopCluster(c)
	f := layFleet(ctx, l, binary, c, 3, nil)
	defer f.kill()
	try.To(product.StartAll(ctx, f))
	var clients load
	defer clients.stop()
	for _, m := range f {
		for _, database := range databases {
			delay := every * time.Duration(len(clients)) / time.Duration(len(f)*len(databases))
			clients.add(ctx, m, database, "SELECT count(*) FROM events", delay, every)
		}
	}
	clients.add(ctx, f[0], app, insert, 0, time.Second)
	try.To(poll.For(ctx, 30*time.Second)) // The members use up the budgets with which they start.
	u := observe(ctx, c, f, 30*time.Second)
	reads, statements := u.rates(0, readerName)
	_, pooled := u.rates(0, "client")
	return []figure{
		{name: "catalog statements a second", value: statements, aim: 10},
		{name: "catalog reads a second", value: reads},
		{name: "statements a second on pooled connections, 8.5 of them the clients'", value: pooled},
		{name: "% of a core on the servers", value: u.servers},
	}
}

// idleShards lets both programs run at once, and measures them in short turns, because an idle process's cost drifts with the machine.
func idleShards(ctx context.Context, l *beside.Lab, binaries arms[string]) []figure {
	const turns, period = 5, 6 * time.Second
	var measures []func() usage
	for _, binary := range []string{binaries.present, binaries.released} {
		c := startCluster(ctx, l, "none")
		defer stopCluster(c)
		f := layFleet(ctx, l, binary, c, 1, addShards)
		defer f.kill()
		try.To(product.StartAll(ctx, f))
		measures = append(measures, func() usage { return observe(ctx, c, f, period) })
	}
	try.To(poll.For(ctx, untilIdle))
	member := figure{name: "% of a core on the member", aim: 3}
	servers := figure{name: "% of a core on the servers", aim: 5}
	for range turns {
		present := measures[0]()
		released := measures[1]()
		member.value += present.members / turns
		member.released += released.members / turns
		servers.value += present.servers / turns
		servers.released += released.servers / turns
	}
	return []figure{member, servers}
}

// addShards makes 50 shards, which all list the same three servers.
func addShards(s product.Settings) {
	first, _ := s["shards"]["main"].(product.Section)
	delete(first, "max_lag_time") // With it, the release does not slow its probes down. The other scenes show that.
	for i := range 49 {
		name := fmt.Sprint("shard", i)
		shard := maps.Clone(first)
		shard["state_file"] = name + ".state"
		s["shards"][name] = shard
		s["databases"][name] = product.Section{"shard": name, "dbname": app}
	}
}
