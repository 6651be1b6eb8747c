package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

func (l *lab) measured(name string) int {
	m, err := l.pooler.Metrics(l.t.Context())
	must(l.t, err)
	return int(m.Sum("fencepost_" + name))
}

// Many names, a long pipeline with an error in its middle, and DEALLOCATE ALL beside many clients that share the text.
func TestStatementsInBulk(t *testing.T) {
	t.Parallel()
	l := newLab(t, "", "default_pool_size = 1", "max_client_conn = 600")
	c := mustLogin(t, l.transaction())
	name := func(i int) string { return fmt.Sprintf("%060d", i) }
	var parses, runs []pgproto3.FrontendMessage
	for i := range 10_000 {
		parses = append(parses, parse(name(i), "SELECT 1"))
	}
	c.says(t, strings.Repeat("1 ", 10_000)+"Z[I]", append(parses, sync_)...)
	same(t, "Parses", l.measured("pool_statement_cache_misses_total"), 10_000)
	c.asks(t, "SELECT count(*) FROM pg_prepared_statements", "1")
	for i := range 1000 {
		if i == 500 {
			runs = append(runs, divide...)
		}
		runs = append(runs, script(runNamed(name(i)), closeStatement(name(i)))...)
	}
	c.says(t, strings.Repeat("2 D[1] C[SELECT 1] 3 ", 500)+"1 2 E[22012] Z[I]", append(runs, sync_)...)
	c.says(t, "2 E[26000] Z[I]", bind("", name(500)), bind("", name(499)), sync_)
	others := make([]*raw, 499)
	for i := range others {
		others[i] = mustLogin(t, l.transaction())
		others[i].says(t, "1 Z[I]", parse("s", "SELECT 1"), sync_)
	}
	c.says(t, "C[DEALLOCATE ALL] Z[I] E[26000] Z[I]", query("DEALLOCATE ALL"), bind("", name(500)), sync_)
	for _, other := range others {
		other.says(t, "2 D[1] C[SELECT 1] Z[I]", script(runNamed("s"), sync_)...)
	}
}

// Clients of 50 statements each, 10,000 of them in a full run, stay within max_prepared_bytes and give it all back.
func TestStatementBytes(t *testing.T) {
	t.Parallel()
	clients := make([]*raw, 20)
	if full {
		clients = make([]*raw, 10_000)
	}
	limit := len(clients) * 12_000 // for about half of them
	l := newLab(t, "", "default_pool_size = 1", "max_client_conn = 10100", fmt.Sprint("max_prepared_bytes = ", limit))
	for i := range clients {
		clients[i] = mustLogin(t, l.transaction())
	}
	before, refused := l.pooler.residentKiB(t), 0
	clients[0].says(t, "1 Z[I]", parse("", "SELECT"+strings.Repeat(" ", 20_000)), sync_)
	for i, c := range clients {
		var parses []pgproto3.FrontendMessage
		for n := range 50 {
			parses = append(parses, parse(fmt.Sprint("s", n), fmt.Sprintf("SELECT %d, %100d", i, n)))
		}
		got, err := c.exchange(1, append(parses, sync_)...)
		if must(t, err); strings.HasSuffix(got, "E[54000] Z[I]") {
			refused++
		}
	}
	used := l.measured("prepared_bytes")
	t.Logf("%d of %d bytes, %d clients refused, %d KiB more resident", used, limit, refused, l.pooler.residentKiB(t)-before)
	if used > limit || used < limit-1000 || refused == 0 || l.measured("pool_statement_cache_evictions_total") == 0 {
		t.Error("want the limit reached and kept, with refusals and evictions")
	}
	clients[0].says(t, "2 D[0|7] C[SELECT 1] Z[I]", script(runNamed("s7"), sync_)...)
	for _, c := range clients {
		c.close()
	}
	await(t, "all bytes are given back", func() bool { return l.measured("prepared_bytes") == 0 })
}
