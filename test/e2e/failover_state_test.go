package e2e

import (
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/product"
)

// Clients whose state is carried go on at the new primary with their settings and statements. A pinned client is told that its session is over.
func TestFailoverWithSessionState(t *testing.T) {
	t.Parallel()
	pinning := []string{"temporary table", "advisory lock", "PREPARE", "held cursor", "DO"}
	for _, how := range []string{"beside the living primary", "after a crash"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, front{standbys: 1, lines: []string{"default_pool_size = 10"}})
			old, next := g.nodes[0], g.nodes[1]
			g.sql("GRANT pg_monitor TO "+anyUser, leaveFunction)
			must(t, g.cluster.CatchUp(t.Context()))
			clients, answers := make([]*raw, len(leavings)), make([]string, len(leavings))
			for i, x := range leavings {
				clients[i] = mustLogin(t, g.transaction())
				_, err := clients[i].exchange(2, query(x.leave), parse("ask", x.ask), sync_)
				must(t, err)
				answers[i], err = clients[i].exchange(1, script(runNamed("ask"), sync_)...)
				must(t, err)
			}
			await(t, "no question is under way", func() bool {
				return !slices.ContainsFunc(g.rows("SHOW CLIENTS"), func(r product.Row) bool {
					return r["database"] == "transaction" && r["link"] != "" && r["pinned"] == ""
				})
			})
			if how == "after a crash" {
				must(t, old.Kill())
			}
			g.promote(next)
			g.elects(next, "healthy")
			for i, x := range leavings {
				if slices.Contains(pinning, x.name) {
					got, err := clients[i].answers(1)
					check(t, x.name, got, err, "E[57P01] EOF")
					continue
				}
				g.by(x.name, next)(clients[i].where(false))
				clients[i].says(t, answers[i], script(runNamed("ask"), sync_)...)
			}
		})
	}
}

// SWITCHOVER waits for a pinned client as for one in session mode, and names it when its time is over. The session goes on.
func TestSwitchoverWithPins(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1})
	c := mustLogin(t, g.transaction(), "application_name", "migration")
	c.asks(t, "SELECT pg_advisory_lock(1)", "")
	console := g.console()
	await(t, "SWITCHOVER names the client", func() bool { // on a busy machine an attempt may end for another reason
		body, _ := refused(console, "SWITCHOVER main 1")
		return strings.Contains(string(body), `"migration" of database transaction`) && strings.Contains(string(body), "(advisory_locks)")
	})
	c.asks(t, "SELECT pg_advisory_unlock(1)", "t")
}
