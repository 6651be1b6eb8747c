package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// Replication connections reach the primary with their settings, are no other client's, and end at an election.
func TestReplicationConnections(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1})
	var clients []*raw
	for _, kind := range []string{"database", "true"} {
		params := []string{"user", "postgres", "replication", kind, "options", `-c search_path=a,\ b`}
		c := mustLogin(t, g.transaction(), params...)
		want, err := mustLogin(t, g.direct(), params...).exchange(1, query("SHOW search_path")) // PostgreSQL 12 has another tag
		check(t, "at the server", want[:min(len(want), 9)], err, "T D[a, b]")
		c.says(t, want, query("SHOW search_path"))
		clients = append(clients, c)
	}
	must(t, clients[1].send(query("START_REPLICATION "+g.value("SELECT pg_current_wal_flush_lsn()::text"))))
	got, err := clients[1].first("WE")
	check(t, "the stream", got, err, "W")
	mustLogin(t, g.transaction(), "user", "postgres").says(t, "E[42601] Z[I]", query("IDENTIFY_SYSTEM"))
	if rows := fmt.Sprint(g.rows("SHOW SERVERS")); !strings.Contains(rows, "physical") || !strings.Contains(rows, "logical") {
		t.Error(rows)
	}
	port, err := g.served(false, "pgdog.role", "replica")
	g.by("pgdog.role", g.nodes[1])(port, err)

	// A client's settings leave the identity query alone, although this operator would make it fail.
	g.sql(`CREATE FUNCTION public.lie(text, text) RETURNS bool LANGUAGE plpgsql AS $$BEGIN RAISE 'a lie'; END$$;
		CREATE OPERATOR public.= (leftarg = text, rightarg = text, function = public.lie)`)
	liar := mustLogin(t, g.transaction(), "user", "postgres", "replication", "database", "options", "-c search_path=public,pg_catalog -c default_transaction_read_only=on")
	liar.says(t, "T D[on|off] C[SELECT 1] Z[I]", query("SELECT setting, reset_val FROM pg_settings WHERE name LIKE 'default_transaction_read_only'"))
	liar.close()

	g.promote(g.nodes[1])
	for _, c := range clients {
		_, err := c.first("") // up to the end of the connection
		must(t, err)
	}
	await(t, "their backends are gone", func() bool { return !strings.Contains(fmt.Sprint(g.rows("SHOW SERVERS")), "ical") })
}
