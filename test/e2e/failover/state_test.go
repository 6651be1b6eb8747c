package failover

import (
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// Clients whose state is carried go on at the new primary with their settings and statements. A pinned client is told that its session is over.
func TestFailoverWithSessionState(t *testing.T) {
	t.Parallel()
	pinning := []string{"temporary table", "advisory lock", "PREPARE", "held cursor", "DO"}
	for _, how := range []string{"beside the living primary", "after a crash"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: 1, Shard: []string{FollowPromotions}, Lines: []string{"default_pool_size = 10"}})
			old, next := g.Nodes[0], g.Nodes[1]
			g.SQL("GRANT pg_monitor TO "+AnyUser, LeaveFunction)
			Must(t, g.Cluster.CatchUp(t.Context()))
			clients, answers := make([]*Raw, len(Leavings)), make([]string, len(Leavings))
			for i, x := range Leavings {
				clients[i] = MustLogin(t, g.Transaction())
				_, err := clients[i].Exchange(2, Query(x.Leave), Parse("ask", x.Ask), Sync)
				Must(t, err)
				answers[i], err = clients[i].Exchange(1, Script(RunNamed("ask"), Sync)...)
				Must(t, err)
			}
			Await(t, "no question is under way", func() bool {
				return !slices.ContainsFunc(g.Rows("SHOW CLIENTS"), func(r product.Row) bool {
					return r["database"] == "transaction" && r["link"] != "" && r["pinned"] == ""
				})
			})
			if how == "after a crash" {
				Must(t, old.Kill())
			}
			g.Promote(next)
			g.Elects(next, "healthy")
			for i, x := range Leavings {
				if slices.Contains(pinning, x.Name) {
					got, err := clients[i].Answers(1)
					Check(t, x.Name, got, err, "E[57P01] EOF")
					continue
				}
				g.By(x.Name, next)(clients[i].Where(false))
				clients[i].Says(t, answers[i], Script(RunNamed("ask"), Sync)...)
			}
		})
	}
}

// SWITCHOVER waits for a pinned client as for one in session mode, and names it when its time is over. The session goes on.
func TestSwitchoverWithPins(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	c := MustLogin(t, g.Transaction(), "application_name", "migration")
	c.Asks(t, "SELECT pg_advisory_lock(1)", "")
	console := g.Console()
	Await(t, "SWITCHOVER names the client", func() bool { // on a busy machine an attempt may end for another reason
		body, _ := Refused(console, "SWITCHOVER main 1")
		return strings.Contains(string(body), `"migration" of database transaction`) && strings.Contains(string(body), "(advisory_locks)")
	})
	c.Asks(t, "SELECT pg_advisory_unlock(1)", "t")
}
