package statements

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// Many names, a long pipeline with an error in its middle, and DEALLOCATE ALL beside many clients that share the text.
func TestStatementsInBulk(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", "max_client_conn = 600")
	c := MustLogin(t, l.Transaction())
	name := func(i int) string { return fmt.Sprintf("%060d", i) }
	var parses, runs []pgproto3.FrontendMessage
	for i := range 10_000 {
		parses = append(parses, Parse(name(i), "SELECT 1"))
	}
	c.Says(t, strings.Repeat("1 ", 10_000)+"Z[I]", append(parses, Sync)...)
	Same(t, "Parses", l.Measured("pool_statement_cache_misses_total"), 10_000)
	c.Asks(t, "SELECT count(*) FROM "+sharedStatements, "1")
	for i := range 1000 {
		if i == 500 {
			runs = append(runs, Divide...)
		}
		runs = append(runs, Script(RunNamed(name(i)), CloseStatement(name(i)))...)
	}
	c.Says(t, strings.Repeat("2 D[1] C[SELECT 1] 3 ", 500)+"1 2 E[22012] Z[I]", append(runs, Sync)...)
	c.Says(t, "2 E[26000] Z[I]", Bind("", name(500)), Bind("", name(499)), Sync)
	others := make([]*Raw, 499)
	for i := range others {
		others[i] = MustLogin(t, l.Transaction())
		others[i].Says(t, "1 Z[I]", Parse("s", "SELECT 1"), Sync)
	}
	c.Says(t, "C[DEALLOCATE ALL] Z[I] E[26000] Z[I]", Query("DEALLOCATE ALL"), Bind("", name(500)), Sync)
	for _, other := range others {
		other.Says(t, "2 D[1] C[SELECT 1] Z[I]", Script(RunNamed("s"), Sync)...)
	}
}

// Clients of 50 statements each, 10,000 of them in a full run, stay within max_prepared_bytes and give it all back.
func TestStatementBytes(t *testing.T) {
	t.Parallel()
	clients := make([]*Raw, 20)
	if Full {
		clients = make([]*Raw, 10_000)
	}
	limit := len(clients) * 12_000 // for about half of them
	l := NewLab(t, "", "default_pool_size = 1", "max_client_conn = 10100", fmt.Sprint("max_prepared_bytes = ", limit))
	for i := range clients {
		clients[i] = MustLogin(t, l.Transaction())
	}
	before, refused := l.Pooler.ResidentKiB(t), 0
	clients[0].Says(t, "1 Z[I]", Parse("", "SELECT"+strings.Repeat(" ", 20_000)), Sync)
	for i, c := range clients {
		var parses []pgproto3.FrontendMessage
		for n := range 50 {
			parses = append(parses, Parse(fmt.Sprint("s", n), fmt.Sprintf("SELECT %d, %100d", i, n)))
		}
		got, err := c.Exchange(1, append(parses, Sync)...)
		if Must(t, err); strings.HasSuffix(got, "E[54000] Z[I]") {
			refused++
		}
	}
	used := l.Measured("prepared_bytes")
	t.Logf("%d of %d bytes, %d clients refused, %d KiB more resident", used, limit, refused, l.Pooler.ResidentKiB(t)-before)
	if used > limit || used < limit-1000 || refused == 0 || l.Measured("pool_statement_cache_evictions_total") == 0 {
		t.Error("want the limit reached and kept, with refusals and evictions")
	}
	clients[0].Says(t, "2 D[0|7] C[SELECT 1] Z[I]", Script(RunNamed("s7"), Sync)...)
	for _, c := range clients {
		c.Terminate()
	}
	Await(t, "all bytes are given back", func() bool { return l.Measured("prepared_bytes") == 0 })
}
