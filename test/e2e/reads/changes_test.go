package reads

import (
	"slices"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// DDL counts from its commit on, however that is made. A standby knows a sequence only in steps of 32.
func readsBehindDDL(t *testing.T, g *readers, _ *pgcluster.Node) {
	const harmless, read = "CREATE OR REPLACE VIEW changing AS SELECT 0::bigint AS last_value", "SELECT last_value FROM changing"
	const ddl = "CREATE OR REPLACE VIEW changing AS SELECT last_value FROM steps"
	migration, c := MustLogin(t, g.Transaction()), MustLogin(t, g.Transaction())
	migration.Does(t, "CREATE SEQUENCE steps", "SELECT nextval('steps')")
	for _, way := range []struct{ name, before, commit string }{
		{"a chain", ddl, "COMMIT AND CHAIN"},
		{"the next block in the same text", ddl, "COMMIT; BEGIN"},
		{"all in one text", "SELECT 1", ddl + "; COMMIT; BEGIN"},
		{"two phases", ddl + "; PREPARE TRANSACTION 'migration'", "COMMIT PREPARED 'migration'"},
	} {
		t.Run(way.name, func(t *testing.T) {
			migration.Does(t, "ROLLBACK", harmless, "BEGIN", way.before)
			g.diverted(t, c, oneRow, Query(readCounter))
			migration.Does(t, way.commit)
			c.Asks(t, read, "1")
		})
	}
	migration.Does(t, "ROLLBACK")
}

// A read on a standby leaves a client the number that it has drawn. The pool has one connection, so that the client gets the same again.
func readsBehindADraw(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := MustLogin(t, g.database("narrow"))
	c.Does(t, "CREATE SEQUENCE tickets START 41", "SELECT nextval('tickets')")
	g.diverted(t, c, oneRow, Query(readCounter))
	c.Asks(t, "SELECT lastval()", "41")
}

// What a standby reloads does not become the setting of a client that has read there.
func readsBesideAReload(t *testing.T, g *readers, standby *pgcluster.Node) {
	const zone = "SELECT current_setting('TimeZone')"
	c := g.warm(t, g.Transaction())
	own, err := c.Query(zone)
	Must(t, err)
	g.onStandbyAfter(t, c, beginReport)
	Must(t, standby.Configure(map[string]string{"timezone": "Pacific/Chatham"}))
	defer func() { Must(t, standby.Configure(map[string]string{"timezone": own})) }()
	Await(t, "the standby's session has the new value", func() bool { v, _ := c.Query(zone); return v == "Pacific/Chatham" })
	c.Settings()
	c.Does(t, "COMMIT")
	c.Asks(t, zone+" /* fencepost: primary */", own)
	if told := c.Settings(); !slices.Contains(told, "TimeZone="+own) {
		t.Errorf("behind its block the client was told %v", told)
	}
}
