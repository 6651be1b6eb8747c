package reads

import (
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// reloads gives a server a default, and waits until it has told its processes.
func (g *readers) reloads(t *testing.T, n *pgcluster.Node, name, value string) {
	t.Helper()
	Must(t, n.Configure(map[string]string{name: value}))
	Await(t, "the server has reloaded "+name, func() bool { return g.Holds(n, "current_setting('"+name+"', true) IS NOT DISTINCT FROM '"+value+"'") })
}

func TestReadsAvoidAStandbyWithOtherDefaults(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		g.SQL("CREATE SCHEMA other", "CREATE TABLE other.counter AS SELECT -1 AS n", "GRANT USAGE ON SCHEMA other TO PUBLIC",
			"GRANT SELECT ON other.counter TO PUBLIC")
	})
	standby := g.Nodes[1]
	g.reloads(t, standby, "search_path", "other, public")
	c := MustLogin(t, g.Transaction())
	Await(t, "reads stay on the primary", func() bool {
		c.Asks(t, "SELECT n FROM counter", "0")
		c.Asks(t, beginReport+"; SELECT n FROM counter; COMMIT", "0")
		return t.Failed() || g.stayed("defaults") > 3
	})
}

// The client stays connected, so no login shows the reloads.
func TestReadsFollowReloadedDefaults(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Lines: []string{`reads = "lagging"`, `catalog_interval = "1s"`}})
	servers := &readers{Group: g}
	servers.reloads(t, g.Node, "test.server", atPrimary)
	servers.reloads(t, g.Nodes[1], "test.server", atStandby)
	c := MustLogin(t, g.Transaction())
	const read = "SELECT current_setting('test.server'), 0"
	servers.diverted(t, c, oneRow, Query(read))
	servers.reloads(t, g.Nodes[1], "extra_float_digits", "-12")
	Await(t, "reads leave the standby", func() bool {
		c.Does(t, read)
		return servers.stayed("defaults") > 0
	})
	servers.reloads(t, g.Node, "extra_float_digits", "-12")
	servers.diverted(t, c, oneRow, Query(read))
}

func TestReadsKeepTheirFormatsWhenAStandbyReloads(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1})
	const read = "SELECT to_timestamp(n) FROM counter"
	first, second := g.warm(t, g.Transaction(), "work_mem", "5MB"), g.warm(t, g.Transaction())
	g.reloads(t, g.Nodes[1], "timezone", "Asia/Tokyo")
	second.Asks(t, read, "1970-01-01 00:00:00+00")
	g.diverted(t, second, oneRow, Query(readCounter))

	// This client's settings travel in front of its read.
	g.reloads(t, g.Nodes[1], "datestyle", "German, DMY")
	first.Asks(t, read, "1970-01-01 00:00:00+00")
	g.diverted(t, first, oneRow, Query(readCounter))
	first.Asks(t, read, "1970-01-01 00:00:00+00")
}
