package failover

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// servedHint is a part of the shard's hint while clients are sent to a read-only primary.
const servedHint = "clients are still sent to it"

func setReadOnly(g *Group, n *pgcluster.Node, value string) {
	g.T.Helper()
	Must(g.T, n.Configure(map[string]string{"default_transaction_read_only": value}))
}

// staysWithoutPrimary waits until the status page gives a reason, and checks that no primary is elected for longer than ShortWaitLimit.
func staysWithoutPrimary(g *Group, reason string) {
	g.T.Helper()
	Await(g.T, "a status page with "+reason, func() bool {
		page, _ := g.Pooler.Get(g.T.Context(), "/")
		return strings.Contains(page, "Clients are not sent to it, because "+reason)
	})
	if !poll.Stays(ShortWaitLimit*3/2, func() bool { return g.Shard()["elected"] == "NULL" }) {
		g.T.Fatalf("a primary was elected in spite of %q\n%s", reason, g.Said())
	}
}

// A provider makes the primary read-only, because its disk is full. Once no client would wait any longer, it is served, so that
// applications can read and somebody can delete.
func TestReadOnlyPrimaryWithAStandby(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{`on_promotion = "hold"`}, Lines: ShortWait,
		Sections: "[databases.transaction]\nquery_wait_timeout = '1h'\n[databases.fresh]\nshard = 'main'\ndbname = 'e2e'\nreads = 'fresh'"})
	primary, standby := g.Nodes[0], g.Nodes[1]
	g.Writes(primary)
	waiting := MustLogin(t, g.Transaction())
	setReadOnly(g, primary, "on")
	g.Elects(nil, "unhealthy")
	Must(t, waiting.Send(Query("SELECT count(*) FROM written")))
	staysWithoutPrimary(g, "that has not lasted for 1h0m0s")
	g.Set("[databases.transaction]", `query_wait_timeout = "0s"`)
	staysWithoutPrimary(g, "query_wait_timeout has no limit")

	g.Set(LoginWait[0], "[databases.transaction]", LoginWait[0])
	Must(t, waiting.Expect("T D[1] C[SELECT 1] Z[I]"), "the read that has waited")
	g.Logs("shard: view", "has been read-only for 5s")
	page := LeadsWith(t, g.Pooler.Fencepost, "Shard main takes no writes, because its primary "+primary.Addr()+" is set to read-only")
	Mentions(t, "the status page", page, servedHint, "Promote nothing")

	for _, at := range []Place{g.Transaction(), g.Session()} {
		c := MustLogin(t, at)
		g.By("a read", primary)(c.Where(false))
		c.Says(t, "E[25006] Z[I]", Query("DELETE FROM written"))
		c.Does(t, "BEGIN READ WRITE", "INSERT INTO written VALUES ('extra', 1)", "COMMIT")
		c.Does(t, "SET default_transaction_read_only = off", "DELETE FROM written")
		other := MustLogin(t, at)
		other.Says(t, "E[25006] Z[I]", Query("DELETE FROM written"))
		other.Terminate()
		c.Terminate()
	}
	Same(t, "rows", g.Value("SELECT count(*)::text FROM written"), "0")
	MustLogin(t, g.Mode("fresh")).Asks(t, "SELECT count(*) FROM written", "0")
	g.Reads("standby", standby)

	session := MustLogin(t, g.Session())
	g.By("a session", primary)(session.Where(false))
	setReadOnly(g, primary, "off")
	g.Logs("shard: view", "is writable again")
	g.By("a write of that session", primary)(session.Where(true))
	Same(t, "hint", g.Shard()["hint"], "NULL")

	began := time.Now()
	setReadOnly(g, primary, "on")
	hints(g, servedHint)
	NotBefore(t, "served for a second time", began, 5*time.Second)
	open := MustLogin(t, g.Transaction())
	open.Does(t, "BEGIN READ WRITE", "INSERT INTO written VALUES ('lost', 1)")
	g.Promote(standby)
	holdsWrites(g, primary, standby)
	g.Rows("ACCEPT main")
	g.Elects(standby, "healthy")
	open.Says(t, "E[57P01] Z[I]", Query("COMMIT"))
	g.Writes(standby)
}

// A read-only primary gets no clients while another server may be about to take its place, or may have taken it.
func TestReadOnlyPrimaryMayBeReplaced(t *testing.T) {
	t.Parallel()
	g, _ := hooked(t, false)
	primary, standby := g.Nodes[0], g.Nodes[1]
	g.Writes(primary)
	Must(t, standby.Stop(t.Context(), pgcluster.Fast))
	setReadOnly(g, primary, "on")
	g.Set(ShortWait...)
	staysWithoutPrimary(g, standby.Addr()+" does not answer as its standby")

	postJSON(g, fmt.Sprintf(`{"primary": %q, "generation": 1, "switchover": true}`, primary.Addr()), http.StatusOK)
	Must(t, standby.Start(t.Context()))
	g.Notes(standby.Addr(), "role=standby", "monitor=up")
	staysWithoutPrimary(g, "source webhook announces a switchover")
	g.NoPrimary("clients are not sent to the read-only primary " + primary.Addr())

	post(g, primary.Addr(), 2, http.StatusOK)
	hints(g, servedHint)
	g.By("a read", primary)(g.Served(false))
}
