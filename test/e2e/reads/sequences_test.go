package reads

import (
	"testing"

	. "fencepost/test/e2e"
)

// The sequence is at 1 on the primary, and at 33 on the standby.
func TestNoSequenceOfAStandby(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		g.SQL("CREATE SEQUENCE tickets", "SELECT nextval('tickets')", "CREATE VIEW last_ticket AS SELECT last_value FROM tickets",
			"GRANT SELECT ON tickets, last_ticket TO PUBLIC",
			"CREATE FUNCTION stable_ticket() RETURNS int8 STABLE LANGUAGE sql AS 'TABLE last_ticket'",
			"CREATE FUNCTION volatile_ticket() RETURNS int8 LANGUAGE sql AS 'SELECT last_value FROM pg_sequences'",
			"CREATE FUNCTION run(sql text, OUT got int8) LANGUAGE plpgsql AS 'BEGIN EXECUTE sql INTO got; END'")
	})
	for mode, begin := range map[string]string{"fresh": beginReport, "lagging": "BEGIN READ ONLY"} {
		t.Run(mode, func(t *testing.T) {
			c := g.warm(t, g.Transaction(), "options", "-c fencepost.reads="+mode)
			for _, sql := range []string{
				"SELECT last_value FROM tickets", "TABLE last_ticket", "SELECT stable_ticket()", "SELECT last_value FROM pg_sequences",
				"SELECT pg_sequence_last_value('tickets')", "DECLARE c CURSOR FOR TABLE last_ticket; FETCH c",
			} {
				c.Asks(t, begin+";"+sql+";COMMIT", "1")
				c.Does(t, begin)
				c.Asks(t, sql, "1")
				c.Does(t, "COMMIT")
				g.onStandbyAfter(t, c, begin)
				c.Says(t, "E[0A000] Z[E]", Query(sql))
				c.Does(t, "ROLLBACK")
			}
			for _, sql := range []string{"SELECT volatile_ticket()", "SELECT run('TABLE last_ticket')"} {
				g.onStandbyAfter(t, c, begin)
				c.Says(t, "T D[33] C[SELECT 1] E[0A000] Z[E]", Query(sql))
				c.Does(t, "ROLLBACK")
			}

			// A column may have the name of a sequence.
			g.onStandbyAfter(t, c, begin)
			c.Asks(t, "DECLARE c CURSOR FOR SELECT j.nextval AS tickets FROM (SELECT 7 AS nextval) j; FETCH c", "7")
			c.Does(t, "COMMIT")
		})
	}
}
