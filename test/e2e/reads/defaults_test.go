package reads

import (
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/pgerr"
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
	g := StartGroup(t, Front{Standbys: 1, Lines: []string{`reads = "lagging"`, `catalog_interval = "1s"`}})
	servers := &readers{Group: g}
	g.SQL(CreateServerSign)
	Must(t, g.Cluster.CatchUp(t.Context()))
	servers.reloads(t, g.Nodes[1], ServerSign, "off")
	g.Pooler = StartPooler(t, g.Settings)
	c := MustLogin(t, g.Transaction())
	const read = "SELECT public.server(), 0"
	servers.diverted(t, c, oneRow, Query(read))

	const custom = read + " WHERE concat(current_setting('app.region', true)) <> 'none'"
	servers.diverted(t, c, oneRow, Query(custom))
	servers.reloads(t, g.Node, "app.region", "east")
	Await(t, "reads of the setting leave the standby", func() bool {
		c.Does(t, custom)
		return servers.stayed("custom_setting") > 0
	})
	servers.reloads(t, g.Nodes[1], "app.region", "east")
	servers.diverted(t, c, oneRow, Query(custom))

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

func TestReadsUseThePrimarysCustomSettings(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		Must(t, g.Node.Configure(map[string]string{"app.region": "east", "app.same": "x"}))
		Must(t, g.Nodes[1].Configure(map[string]string{"app.region": "west", "app.same": "x"}))
		g.SQL("CREATE FUNCTION region() RETURNS text STABLE LANGUAGE sql AS $$SELECT current_setting('app.region')$$",
			"CREATE VIEW here AS SELECT region()", "CREATE TABLE shops (region) AS VALUES ('east'), ('west'), ('north')",
			"ALTER TABLE shops ENABLE ROW LEVEL SECURITY", "CREATE POLICY own ON shops USING (region = current_setting('app.region'))",
			"GRANT SELECT ON here, shops TO PUBLIC")
	})
	c := g.warm(t, g.Transaction())
	lagging := g.warm(t, g.Transaction(), "options", mayLag)
	for _, sql := range []string{"SELECT current_setting('App.Region')", "TABLE here", "TABLE shops", "SELECT region() WHERE now() IS NOT NULL"} {
		c.Asks(t, sql, "east")
		lagging.Asks(t, sql, "east")
		c.Says(t, "1 Z[I]", Parse(sql, sql), Sync)
		c.Says(t, "2 D[east] C[SELECT 1] Z[I]", Bind("", sql), Execute("", 0), Sync)
		c.Asks(t, "BEGIN READ ONLY;"+sql+";COMMIT", "east")
		g.inBlock(t, c)
		c.Asks(t, sql, "east")
		c.Does(t, "COMMIT")
	}
	g.diverted(t, c, oneRow, Query(readCounter+" WHERE current_setting('app.same') = 'x' AND current_setting('app.none', true) IS NULL"))
	for client, begin := range map[*Raw]string{c: beginReport, lagging: "BEGIN READ ONLY"} {
		client.Asks(t, begin+";TABLE here;COMMIT", "east")
		client.Does(t, begin)
		client.Asks(t, "TABLE here", "east")
		client.Does(t, "COMMIT")
		g.onStandbyAfter(t, client, begin)
		endsWith(t, client, "SELECT current_setting('app.same')", "C[SELECT 1] Z[T]")
		endsWith(t, client, "TABLE here", "N["+pgerr.StandbyCustomSettingWarning().Message+"] Z[T]")
		client.Does(t, "COMMIT")
	}

	const ofTenant = readCounter + ", shops WHERE region = 'north'"
	for _, set := range [][]pgproto3.FrontendMessage{
		{Query("SET LOCAL app.region = north")},
		{Query("SELECT set_config('app.other', '', true), set_config('App.Region', 'north', true)")},
		{Parse("", "SELECT set_config($1, $2, true)"), &pgproto3.Bind{Parameters: [][]byte{[]byte("app.region"), []byte("north")}}, Execute("", 0), Sync},
	} {
		g.inBlock(t, c)
		_, err := c.Exchange(1, set...)
		Must(t, err)
		c.Asks(t, ofTenant, atStandby)
		c.Does(t, "COMMIT")
	}
	c.Does(t, "SET app.region = north")
	g.diverted(t, c, oneRow, Query(ofTenant))
	c.Does(t, "RESET app.region")
	for range 5 {
		c.Asks(t, "TABLE shops", "east")
	}
}
