package reads

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

// A standby's address comes to lead to another standby, which lags. The connection that asks for the position still reaches the first one.
func TestFreshReadsAfterAStandbysAddressHasMoved(t *testing.T) {
	t.Parallel()
	var address *relay.Relay
	var first, second *pgcluster.Node
	g := newReaders(t, Front{Standbys: 2, Lines: []string{"default_pool_size = 1"}}, func(g *Group) {
		first, second = g.Nodes[1], g.Nodes[2]
		address = StartRelay(t, first.Addr())
		g.Settings.Shard = fmt.Sprintf("hosts = [%q, %q]", g.Node.Addr(), address.Addr())
		g.Nodes = g.Nodes[:1] // newReaders would wait for the standbys under their own addresses.
		for _, standby := range []*pgcluster.Node{first, second} {
			Must(t, standby.Configure(map[string]string{ServerSign: "off"}))
		}
	})
	c := g.warm(t, g.database("brief"))

	g.replays(t, second, false)
	address.Lead(second.Addr())
	Must(t, first.Exec(t.Context(), "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'e2e' AND application_name NOT LIKE 'fencepost%'"))
	Await(t, "the position is asked of the second standby", func() bool {
		g.write()
		Must(t, c.Send(Query(readCounter)))
		g.fresh(t, c)
		return g.Holds(second, "EXISTS (SELECT FROM pg_stat_activity WHERE application_name = 'fencepost barrier')")
	})

	g.replays(t, second, true)
	g.write()
	g.diverted(t, c, oneRow, Query(readCounter))
}
