package reads

import (
	"strings"
	"testing"

	"fencepost/internal/pgerr"
	. "fencepost/test/e2e"
)

// The sequence is at 1 on the primary, and at 33 on the standby.
func TestNoSequenceOfAStandby(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		g.SQL("CREATE SEQUENCE tickets", "SELECT nextval('tickets')", "CREATE VIEW last_ticket AS SELECT last_value FROM tickets",
			"CREATE VIEW all_tickets AS SELECT last_value FROM pg_sequences", "GRANT SELECT ON tickets, last_ticket, all_tickets TO PUBLIC",
			"CREATE FUNCTION stable_ticket() RETURNS int8 STABLE LANGUAGE sql AS 'TABLE last_ticket'",
			"CREATE VIEW notifying_ticket AS SELECT last_value FROM tickets WHERE CASE WHEN last_value < 0 THEN pg_notify('a', '') IS NULL ELSE true END",
			"GRANT SELECT ON notifying_ticket TO PUBLIC",
			`CREATE FUNCTION locking_ticket() RETURNS int8 STABLE LANGUAGE plpgsql AS $$
				BEGIN IF false THEN PERFORM FROM pg_class FOR SHARE; END IF; RETURN pg_sequence_last_value('tickets'); END$$`,
			"CREATE FUNCTION volatile_ticket() RETURNS int8 LANGUAGE sql AS 'SELECT last_value FROM pg_sequences'",
			"CREATE FUNCTION run(sql text, OUT got int8) LANGUAGE plpgsql AS 'BEGIN EXECUTE sql INTO got; END'")
	})
	for mode, begin := range map[string]string{"fresh": beginReport, "lagging": "BEGIN READ ONLY"} {
		t.Run(mode, func(t *testing.T) {
			c := g.warm(t, g.Transaction(), "options", "-c fencepost.reads="+mode)
			for _, sql := range []string{
				"TABLE all_tickets", "SELECT last_value FROM tickets", "TABLE last_ticket", "SELECT stable_ticket()", "SELECT last_value FROM pg_sequences",
				"SELECT pg_sequence_last_value('tickets')", "DECLARE c CURSOR FOR TABLE last_ticket; FETCH c",
				"TABLE notifying_ticket", "SELECT locking_ticket()",
			} {
				c.Asks(t, begin+";"+sql+";COMMIT", "1")
				c.Does(t, begin)
				c.Asks(t, sql, "1")
				c.Does(t, "COMMIT")
				g.onStandbyAfter(t, c, begin)
				endsWith(t, c, sql, "E[0A000] Z[E]")
				c.Does(t, "ROLLBACK")
				g.onStandbyAfter(t, c, begin)
				endsWith(t, c, sql+";COMMIT", "C[COMMIT] N["+pgerr.StandbySequenceWarning().Message+"] Z[I]")
			}
			for _, sql := range []string{"SELECT volatile_ticket()", "SELECT run('TABLE last_ticket')"} {
				g.onStandbyAfter(t, c, begin)
				c.Says(t, "T D[33] C[SELECT 1] E[0A000] Z[E]", Query(sql))
				c.Does(t, "ROLLBACK")
			}
		})
	}
}

func endsWith(t *testing.T, c *Raw, sql, want string) {
	t.Helper()
	got, err := c.Exchange(1, Query(sql))
	Must(t, err)
	if !strings.HasSuffix(got, want) {
		t.Errorf("%s: got %s, want %s at the end", sql, got, want)
	}
}

func TestReportsReadNamesakesOfASequence(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		g.SQL("CREATE SCHEMA other", "CREATE SEQUENCE other.events", "CREATE SEQUENCE tickets",
			"CREATE TABLE events AS SELECT 7 AS tickets, 7 AS currval", "GRANT SELECT ON events TO PUBLIC",
			"CREATE FUNCTION reading() RETURNS int STABLE LANGUAGE sql AS 'SELECT e.currval FROM events e'")
	})
	for mode, begin := range map[string]string{"fresh": beginReport, "lagging": "BEGIN READ ONLY"} {
		c := g.warm(t, g.Transaction(), "options", "-c fencepost.reads="+mode)
		for _, sql := range []string{
			"SELECT tickets FROM events", "SELECT tickets.tickets FROM public.events tickets", "SELECT reading()",
			"WITH tickets AS (SELECT 7) TABLE tickets", "SELECT j.nextval FROM generate_series(7, 7) j(nextval)",
		} {
			g.onStandbyAfter(t, c, begin)
			c.Says(t, "T D[7] C[SELECT 1] Z[T]", Query(sql))
			c.Says(t, "1 2 D[7] C[SELECT 1] Z[T]", Script(Run(sql), Sync)...)
			c.Asks(t, sql+";COMMIT", "7")
		}
	}
}
