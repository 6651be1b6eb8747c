package failover

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"fencepost/internal/wire"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// reloadWith gives the group's Fencepost other shards and databases. In sections, A and B are its servers, and C is one that is down.
func reloadWith(g *Group, sections ...string) {
	g.T.Helper()
	hosts := strings.NewReplacer("A", fmt.Sprintf("%q", g.Nodes[0].Addr()), "B", fmt.Sprintf("%q", g.Nodes[1].Addr()), "C", fmt.Sprintf("%q", FreeAddr(g.T)))
	g.Pooler.Edit(g.T, func(text string) string {
		s := product.Settings{}
		Must(g.T, s.Add(text))
		delete(s, "shards")
		delete(s, "databases")
		Must(g.T, s.Add(hosts.Replace(strings.Join(sections, "\n"))))
		return s.Text()
	})
	g.Command("RELOAD")
}

func database(mode, place string) string {
	return fmt.Sprintf("[databases.%s]\ndbname = \"e2e\"\npool_mode = %q\n%s", mode, mode, place)
}

// relistings are ways to write the same cluster. Each changes the name of a database's shard.
var relistings = []struct {
	name     string
	sections []string
}{
	{"hosts under the databases", []string{database("transaction", "hosts = [A, B]"), database("session", "hosts = [A, B]")}},
	{"another order for one", []string{database("transaction", "hosts = [B, A]"), database("session", "hosts = [A, B]")}},
	{"and for the other", []string{database("transaction", "hosts = [B, A]"), database("session", "hosts = [B, A]")}},
	{"one more host", []string{database("transaction", "hosts = [A, B, C]"), database("session", "hosts = [A, B, C]")}},
	{"a shard of another name", []string{"[shards.other]\nhosts = [A, B]\n" + FollowPromotions,
		database("transaction", `shard = "other"`), database("session", `shard = "other"`)}},
}

func TestRenamedShardLeavesAFrozenStandby(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	standby := g.Nodes[1]
	reader := clientOn(g, standby, g.Transaction(), "standby", "")
	reader.Does(t, "BEGIN; SELECT 1")
	Must(t, standby.Freeze())
	defer func() { Must(t, standby.Thaw()) }()
	reloadWith(g, "[shards.other]\nhosts = [A, B]\nunhealthy_after = \"2s\"", database("transaction", `shard = "other"`))
	_, err := Refused(reader, "SELECT 2")
	Must(t, err, "a read on the frozen standby")
	g.Logs("shard: silent")
}

func TestRenamedShardKeepsTransactions(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	transaction, session := MustLogin(t, g.Transaction()), MustLogin(t, g.Session())
	defer transaction.Terminate()
	defer session.Terminate()
	transaction.Does(t, "BEGIN")
	g.By("a session", g.Node)(session.Where(true))
	for _, r := range relistings {
		reloadWith(g, r.sections...)
		g.Writes(g.Node)
		transaction.Does(t, "INSERT INTO written VALUES ('"+r.name+"', 1)")
		g.By("the session after "+r.name, g.Node)(session.Where(true))
	}
	transaction.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))

	// The last shard watches over a connection that the first one has opened.
	session.Does(t, "BEGIN")
	g.Promote(g.Nodes[1])
	Await(t, "the election", func() bool { return g.Rows("SHOW SHARDS")[0]["elected"] == g.Node.Addr() })
	g.Writes(g.Node)
	if e, err := Refused(session, "COMMIT"); err != nil || Field(e, wire.FieldCode) != "57P01" {
		t.Fatalf("a transaction on the deposed primary: %q, %v", e, err)
	}
}

func TestRenamedShardKeepsTheFailover(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	deposed := bringBackDeposed(g)
	g.Set(ShortWait...)
	c := MustLogin(t, g.Transaction())
	defer c.Terminate()
	check := func(name string, sections []string) {
		reloadWith(g, sections...)
		Await(t, "every shard has judged the deposed primary", func() bool {
			return !slices.ContainsFunc(g.Rows("SHOW SHARDS"), func(r product.Row) bool {
				return r["elected"] == "NULL" && !strings.Contains(r["hint"], "FORGET")
			})
		})
		if port, err := c.Where(true); err == nil || !strings.Contains(err.Error(), "57P03") {
			t.Fatalf("after %s, a write went to %q, %v", name, port, err)
		}
	}
	for _, r := range relistings {
		check(r.name, r.sections)
	}
	check("names for addresses", []string{database("transaction", strings.ReplaceAll(Hosts(g.Nodes...), "127.0.0.1", "localhost"))})
	reloadWith(g, database("transaction", "hosts = [C]"))
	check("a reload without the cluster", relistings[0].sections)
	Same(t, "writes at the deposed primary", written(g, deposed), "0")

	_, command, _ := strings.Cut(g.Rows("SHOW SHARDS")[0]["hint"], "run ")
	command, _, _ = strings.Cut(command, " on the admin console")
	g.Command(command)
	g.Set(`query_wait_timeout = "2m"`)
	g.Writes(deposed)
}

// A second shard is made to save the data of the deposed primary. Its FORGET is not meant for the first one.
func TestRenamedShardIgnoresAnotherShardsForget(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	deposed := bringBackDeposed(g)
	Must(t, g.Node.Start(t.Context()))
	rescue := "[shards.rescue]\nhosts = [A]\n" + database("session", `shard = "rescue"`)
	reloadWith(g, rescue, database("transaction", "hosts = [A, B]"))
	Await(t, "the hint names the primary", func() bool {
		return strings.Contains(fmt.Sprint(g.Rows("SHOW SHARDS")), g.Node.Addr()+", which is not in hosts")
	})
	g.Command("FORGET rescue")
	g.By("the second shard", deposed)(Served(g.Session(), true))
	reloadWith(g, rescue, database("transaction", "hosts = [A, B, C]"))
	g.Writes(g.Node)
}
