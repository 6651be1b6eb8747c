package protocol

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// Replication connections reach the primary with their settings, are no other client's, and end at an election.
func TestReplicationConnections(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	var clients []*Raw
	for _, kind := range []string{"database", "true"} {
		params := []string{"user", "postgres", "replication", kind, "options", `-c search_path=a,\ b`}
		c := MustLogin(t, g.Transaction(), params...)
		want, err := MustLogin(t, g.Direct(), params...).Exchange(1, Query("SHOW search_path")) // PostgreSQL 12 has another tag
		Check(t, "at the server", want[:min(len(want), 9)], err, "T D[a, b]")
		c.Says(t, want, Query("SHOW search_path"))
		clients = append(clients, c)
	}
	Must(t, clients[1].Send(Query("START_REPLICATION "+g.Value("SELECT pg_current_wal_flush_lsn()::text"))))
	got, err := clients[1].First("WE")
	Check(t, "the stream", got, err, "W")
	MustLogin(t, g.Transaction(), "user", "postgres").Says(t, "E[42601] Z[I]", Query("IDENTIFY_SYSTEM"))
	if rows := fmt.Sprint(g.Rows("SHOW SERVERS")); !strings.Contains(rows, "physical") || !strings.Contains(rows, "logical") {
		t.Error(rows)
	}
	port, err := g.Served(false, "pgdog.role", "replica")
	g.By("pgdog.role", g.Nodes[1])(port, err)

	// A client's settings leave the identity query alone, although this operator would make it fail.
	g.SQL(`CREATE FUNCTION public.lie(text, text) RETURNS bool LANGUAGE plpgsql AS $$BEGIN RAISE 'a lie'; END$$;
		CREATE OPERATOR public.= (leftarg = text, rightarg = text, function = public.lie)`)
	liar := MustLogin(t, g.Transaction(), "user", "postgres", "replication", "database", "options", "-c search_path=public,pg_catalog -c default_transaction_read_only=on")
	liar.Says(t, "T D[on|on] C[SELECT 1] Z[I]", Query("SELECT setting, reset_val FROM pg_settings WHERE name LIKE 'default_transaction_read_only'"))
	liar.Terminate()

	g.Promote(g.Nodes[1])
	for _, c := range clients {
		_, err := c.First("") // up to the end of the connection
		Must(t, err)
	}
	Await(t, "their backends are gone", func() bool { return !strings.Contains(fmt.Sprint(g.Rows("SHOW SERVERS")), "ical") })
}
