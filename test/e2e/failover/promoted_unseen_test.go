package failover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// A standby is promoted, and only its answers to clients show that: the functions of the identity query are replaced, so that
// monitors and logins go on seeing a standby on timeline 1.
// No write is acknowledged there, and reads go on.
func TestWritesOnAStandbyPromotedUnseen(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1, Lines: []string{"default_pool_size = 30"}})
	standby := g.Nodes[1]
	for _, db := range []string{"postgres", g.DB} {
		Must(t, g.Node.ExecIn(t.Context(), db,
			"ALTER FUNCTION pg_is_in_recovery() RENAME TO really_in_recovery",
			"CREATE FUNCTION pg_catalog.pg_is_in_recovery() RETURNS bool LANGUAGE sql AS $$SELECT pg_catalog.pg_last_wal_replay_lsn() IS NOT NULL$$",
			"ALTER FUNCTION pg_control_checkpoint() RENAME TO real_checkpoint",
			"CREATE FUNCTION pg_catalog.pg_control_checkpoint(OUT timeline_id int, OUT other int) LANGUAGE sql AS 'SELECT 1, 1'",
			"ALTER FUNCTION pg_control_recovery() RENAME TO real_recovery",
			"CREATE FUNCTION pg_catalog.pg_control_recovery(OUT min_recovery_end_timeline int, OUT other int) LANGUAGE sql AS 'SELECT 1, 1'",
			// Fencepost assumes that any statement may call a function in pg_catalog, unless it belongs to an extension.
			"ALTER EXTENSION plpgsql ADD FUNCTION pg_is_in_recovery", "ALTER EXTENSION plpgsql ADD FUNCTION pg_control_checkpoint",
			"ALTER EXTENSION plpgsql ADD FUNCTION pg_control_recovery"))
	}
	g.SQL("CREATE TABLE log (n int)", "CREATE SEQUENCE numbers", "GRANT ALL ON log, numbers TO PUBLIC",
		"CREATE FUNCTION write() RETURNS int LANGUAGE sql AS 'INSERT INTO log VALUES (1) RETURNING 1'",
		"CREATE VIEW writing AS SELECT write()", "GRANT ALL ON writing TO PUBLIC")
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Settings.Shard = fmt.Sprintf(`hosts = [%q, { addr = %q, role = "replica" }]`, g.Node.Addr(), standby.Addr())
	g.Settings.Lines = append(g.Settings.Lines, CatalogStaysKnown)
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(g.Node, "healthy")
	g.Notes(standby.Addr(), "reads=yes")

	type messages = []pgproto3.FrontendMessage
	simple := func(sql string) messages { return messages{Query(sql)} }
	extended := func(last pgproto3.FrontendMessage, statements ...string) (all messages) {
		for _, sql := range statements {
			all = append(all, &pgproto3.Parse{Query: sql}, &pgproto3.Bind{}, &pgproto3.Execute{})
		}
		return append(all, last)
	}
	const insert, acknowledged, unknown = "INSERT INTO log VALUES (1)", "", "E[08007]"
	named := messages{&pgproto3.Bind{PreparedStatement: "s"}, &pgproto3.Execute{}, &pgproto3.Sync{}}
	cases := []struct {
		name     string
		mode     string // "": both
		prepared string // the statement s, from before the promotion
		earlier  string // a read after the promotion, which brings the server's report
		send     messages
		want     string
	}{
		{name: "INSERT", send: simple(insert), want: unknown},
		{name: "INSERT after the report", earlier: "SELECT 1", send: simple(insert), want: unknown},
		{name: "function", send: simple("SELECT write()"), want: unknown},
		{name: "WITH", send: simple("WITH w AS (" + insert + " RETURNING 1) SELECT * FROM w"), want: unknown},
		{name: "nextval", send: simple("SELECT nextval('numbers')"), want: unknown},
		{name: "view", mode: "transaction", send: simple("SELECT * FROM writing"), want: unknown},
		{name: "transaction", send: simple("BEGIN; " + insert + "; COMMIT"), want: unknown},
		{name: "pipeline", send: extended(&pgproto3.Sync{}, "SELECT 1", insert), want: unknown},
		{name: "no Sync", send: extended(&pgproto3.Flush{}, "BEGIN", insert, "COMMIT"), want: unknown},
		{name: "prepared function", prepared: "SELECT write()", send: named, want: unknown},
		{name: "read", send: simple("SELECT count(*), pg_sleep(0) FROM log"), want: acknowledged},
		{name: "read after the report", earlier: "SELECT 1", send: extended(&pgproto3.Sync{}, "BEGIN", "TABLE log", "COMMIT"), want: acknowledged},
		{name: "prepared read", prepared: "TABLE log", send: named, want: acknowledged},
	}
	var checks []func() error
	for _, mode := range []string{"session", "transaction"} {
		for _, tc := range cases {
			if tc.mode != "" && tc.mode != mode {
				continue
			}
			c := clientOn(g, standby, g.Mode(mode), "standby", "")
			if tc.prepared != "" {
				_, err := c.Exchange(1, &pgproto3.Parse{Name: "s", Query: tc.prepared}, &pgproto3.Sync{})
				Must(t, err)
			}
			checks = append(checks, func() error {
				if tc.earlier != "" {
					if _, err := c.Query(tc.earlier); err != nil {
						return fmt.Errorf("%s, %s: %w", mode, tc.name, err)
					}
				}
				if err := c.Send(tc.send...); err != nil {
					return err
				}
				last := "EZ"
				if tc.want == unknown {
					last = "EZC"
				}
				got, err := c.First(last)
				if err != nil || !strings.HasSuffix(got, tc.want) || tc.want == acknowledged && strings.Contains(got, "E[") {
					t.Errorf("%s, %s: %s, %v; want %q", mode, tc.name, got, err, tc.want)
				}
				return nil
			})
		}
	}
	Await(t, "the catalog shows the view", func() bool { return g.CatalogOnServerIs("standby", "known") })
	Must(t, standby.Promote(t.Context()))
	Must(t, Together(len(checks), func(i int) error { return checks[i]() }))
}
