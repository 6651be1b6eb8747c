package reads

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

func TestLaggingReadsWithoutAPrimary(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1})
	old := g.warm(t, g.Transaction(), "options", mayLag)
	Must(t, g.Node.Kill())
	Await(t, "no primary is elected", func() bool { return g.Shard()["elected"] == "NULL" })
	answer := "2 " + g.row(atStandby) + " C[SELECT 1] Z[I]"
	reads := func(c *Raw) {
		t.Helper()
		c.Says(t, "1 t T", Parse("flushed", readCounter), DescribeStatement("flushed"), Flush)
		c.Says(t, answer, Script(RunNamed("flushed"), Sync)...)
		c.Says(t, "1 t T Z[I]", Parse("synced", readCounter), DescribeStatement("synced"), Sync)
		c.Says(t, answer, Script(RunNamed("synced"), Sync)...)
		c.Says(t, "1 "+answer, Parse("", readCounter), Flush, Bind("", ""), Execute("", 0), Sync)
		c.Says(t, "3 Z[I]", CloseStatement("synced"), Sync)
		c.Says(t, "E[42703] Z[I]", Parse("", "SELECT missing FROM counter"), Flush, Sync)
		c.Says(t, "I Z[I]", Query("-- ping"))
		c.Says(t, "1 2 I Z[I]", Script(Run(""), Sync)...)
		for _, reset := range []string{"DISCARD ALL", "SELECT pg_advisory_unlock_all(); CLOSE ALL; UNLISTEN *; RESET ALL;"} {
			c.Does(t, "SET app.tenant = 1")
			c.Asks(t, ShowTenant, "1.")
			got, err := c.Exchange(2, Query(reset), Query(ShowTenant))
			Must(t, err)
			Mentions(t, reset, got, "D[.]")
		}
		c.Says(t, "E[22012] Z[I]", Query("SELECT 1 / 0"))
		c.Says(t, fmt.Sprintf(oneRow, g.row(atStandby)), Query(readCounter))
		if told := strings.Join(c.Settings(), " "); strings.Contains(told, "only=on") || strings.Contains(told, "standby=on") {
			t.Errorf("the client was told %s", told)
		}
	}
	reads(old)
	reads(MustLogin(t, g.Transaction(), "options", mayLag, "client_encoding", "'utf-8'", "work_mem", "5MB"))

	// A new process knows neither the primary's parameters nor its catalog.
	g.Pooler = StartPooler(t, g.Settings)
	c := MustLogin(t, g.Transaction(), "options", mayLag, "TimeZone", "Asia/Tokyo")
	reads(c)

	// What the standby has only prepared must not run there.
	c.Says(t, "1 t T", Parse("", "SELECT pg_is_in_recovery()"), DescribeStatement(""), Flush)
	Must(t, c.Send(Bind("", ""), Execute("", 0), Sync))
	g.Waiting(1)
	Must(t, g.Node.Start(t.Context()))
	Must(t, c.Expect("2 D[f] C[SELECT 1] Z[I]"))
	c.Does(t, "UPDATE counter SET n = n")
}
