package failover

import (
	"fmt"
	"testing"

	. "fencepost/test/e2e"
)

// afterReset shows the server's port, and what a reset has restored.
const afterReset = `CREATE FUNCTION public.after_reset() RETURNS text LANGUAGE plpgsql AS $$BEGIN
	SET search_path = other; RESET search_path; RETURN inet_server_port() || ' ' || current_setting('search_path'); END$$`

func TestLoginSettingsFollowOperatorAndFailover(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1, Lines: []string{"default_pool_size = 2", "min_pool_size = 2"}})
	g.SQL(afterReset)
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Pooler = StartPooler(t, g.Settings)
	g.KnowsCatalog(MustLogin(t, g.Transaction()))
	paths := []string{"a", "b", "c"}
	var clients []*Raw
	for _, path := range paths {
		clients = append(clients, MustLogin(t, g.Transaction(), "search_path", path))
	}
	allAsk := func() {
		for _, c := range clients {
			Must(t, c.Send(Query("SELECT public.after_reset()")))
		}
	}
	allHear := func(when string) {
		for i, c := range clients {
			c.Hears(t, when, fmt.Sprintf("T D[%d %s] C[SELECT 1] Z[I]", g.Node.Port, paths[i]))
		}
	}
	allAsk()
	allHear("at first")

	g.Command("PAUSE")
	allAsk()
	g.Waiting(len(clients))
	g.Command("RESUME")
	allHear("after RESUME")

	pid, err := clients[0].Query("SELECT pg_backend_pid()")
	Must(t, err)
	g.Command("RECONNECT")
	g.Eventually(0, "pid = "+pid)
	allAsk()
	allHear("after RECONNECT")

	for _, c := range clients {
		c.Does(t, "SELECT 1") // The session check that follows the function must be over, because a loss during it ends the session.
	}
	Must(t, g.Node.Kill())
	g.Elects(nil, "unhealthy failover")
	allAsk()
	g.Waiting(len(clients))
	g.Promote(g.Nodes[1])
	allHear("after the failover")
}
