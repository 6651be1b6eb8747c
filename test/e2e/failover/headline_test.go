package failover

import (
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// Transactions are lost with the primary, and their errors must not displace the failover from the headline.
func TestHeadlineAfterAFailover(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*pgcluster.Node) error{"crash": (*pgcluster.Node).Kill, "freeze": (*pgcluster.Node).Freeze} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: 1})
			old, heir := g.Nodes[0], g.Nodes[1]
			g.Reads("standby", heir)
			RecordIncident(t, g.Pooler.Fencepost)
			for range 3 {
				client := g.PatientLogin()
				client.Does(t, "BEGIN", "SELECT 1")
				Must(t, client.Send(Query("SELECT pg_sleep(600)")))
			}
			Must(t, fail(old))
			g.Promote(heir)
			g.Elects(heir, "healthy")
			g.Writes(heir)
			Await(t, "all clients have their error", func() bool { return strings.Contains(explained(g), "3 got error 57P01") })
			page := LeadsWith(t, g.Pooler.Fencepost, "Shard main has failed over to "+heir.Addr()+", and the old primary "+old.Addr())
			Mentions(t, "the status", page, "1. Keep "+old.Addr()+" from running as a primary")
			Same(t, "the error has a finding of its own", strings.Contains(page, "Clients of database"), false)
		})
	}
}
