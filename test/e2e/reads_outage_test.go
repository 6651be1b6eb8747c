package e2e

import (
	"fmt"
	"strings"
	"testing"
)

func TestLaggingReadsWithoutAPrimary(t *testing.T) {
	t.Parallel()
	g := newReaders(t, front{standbys: 1})
	old := g.warm(t, g.transaction(), "options", mayLag)
	must(t, g.node.Kill())
	await(t, "no primary is elected", func() bool { return g.shard()["elected"] == "NULL" })
	answer := "2 " + g.row(atStandby) + " C[SELECT 1] Z[I]"
	reads := func(c *raw) {
		t.Helper()
		c.says(t, "1 t T", parse("flushed", readCounter), describeStatement("flushed"), flush)
		c.says(t, answer, script(runNamed("flushed"), sync_)...)
		c.says(t, "1 t T Z[I]", parse("synced", readCounter), describeStatement("synced"), sync_)
		c.says(t, answer, script(runNamed("synced"), sync_)...)
		c.says(t, "1 "+answer, parse("", readCounter), flush, bind("", ""), execute("", 0), sync_)
		c.says(t, "3 Z[I]", closeStatement("synced"), sync_)
		c.says(t, "E[42703] Z[I]", parse("", "SELECT missing FROM counter"), flush, sync_)
		c.says(t, "I Z[I]", query("-- ping"))
		c.says(t, "1 2 I Z[I]", script(run(""), sync_)...)
		for _, reset := range []string{"DISCARD ALL", "SELECT pg_advisory_unlock_all(); CLOSE ALL; UNLISTEN *; RESET ALL;"} {
			c.does(t, "SET app.tenant = 1")
			c.asks(t, showTenant, "1.")
			got, err := c.exchange(2, query(reset), query(showTenant))
			must(t, err)
			mentions(t, reset, got, "D[.]")
		}
		c.says(t, "E[22012] Z[I]", query("SELECT 1 / 0"))
		c.says(t, fmt.Sprintf(oneRow, g.row(atStandby)), query(readCounter))
		if told := strings.Join(c.settings(), " "); strings.Contains(told, "only=on") || strings.Contains(told, "standby=on") {
			t.Errorf("the client was told %s", told)
		}
	}
	reads(old)
	reads(mustLogin(t, g.transaction(), "options", mayLag, "client_encoding", "'utf-8'", "work_mem", "5MB"))

	// A new process knows neither the primary's parameters nor its catalog.
	g.pooler = startPooler(t, g.settings)
	c := mustLogin(t, g.transaction(), "options", mayLag, "TimeZone", "Asia/Tokyo")
	reads(c)

	// What the standby has only prepared must not run there.
	c.says(t, "1 t T", parse("", "SELECT pg_is_in_recovery()"), describeStatement(""), flush)
	must(t, c.send(bind("", ""), execute("", 0), sync_))
	g.waiting(1)
	must(t, g.node.Start(t.Context()))
	must(t, c.expect("2 D[f] C[SELECT 1] Z[I]"))
	c.does(t, "UPDATE counter SET n = n")
}
