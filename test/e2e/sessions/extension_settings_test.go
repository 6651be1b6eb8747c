package sessions

import (
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// replaceConnection leaves the pool of one with a new server connection, on which another client has run some statements.
func replaceConnection(t *testing.T, l *Lab, sql ...string) {
	t.Helper()
	l.Command("RECONNECT")
	other := MustLogin(t, l.Transaction())
	defer other.Terminate()
	other.Does(t, sql...)
}

// A server connection that has not loaded an extension takes its settings for custom ones, which are empty after a reset.
func TestResetOfAnExtensionsSetting(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1")
	l.SQL("CREATE EXTENSION pg_trgm",
		"CREATE FUNCTION reset_all() RETURNS void LANGUAGE sql AS 'RESET ALL'")

	for _, setting := range []struct{ name, value, byDefault, load string }{
		{"pg_trgm.similarity_threshold", "0.5", "0.3", "SELECT show_trgm('a')"},
		{"plpgsql.extra_warnings", "all", "none", "DO 'BEGIN END'"},
	} {
		expand := strings.NewReplacer("NAME", setting.name, "VALUE", setting.value).Replace
		for _, way := range []string{
			"SET NAME = 'VALUE' | RESET NAME",
			"SET NAME = 'VALUE'; RESET NAME",
			"SET NAME = 'VALUE' | SET NAME TO DEFAULT",
			"SET NAME = 'VALUE' | RESET ALL",
			"SET NAME = 'VALUE' | DISCARD ALL",
			"SET NAME = 'VALUE' | SELECT set_config('NAME', NULL, false)",
			"SET NAME = 'VALUE' | SELECT reset_all()",
			"BEGIN | SET NAME = 'VALUE' | ROLLBACK",
			"BEGIN | SAVEPOINT s | SET NAME = 'VALUE' | ROLLBACK TO s | COMMIT",
			"BEGIN | SET LOCAL NAME = 'VALUE' | COMMIT",
		} {
			t.Run(expand(way), func(t *testing.T) {
				replaceConnection(t, l, "SELECT")
				c := MustLogin(t, l.Transaction())
				defer c.Terminate()
				c.Does(t, strings.Split(expand(way), " | ")...)

				replaceConnection(t, l, setting.load)
				c.Asks(t, "SHOW "+setting.name, setting.byDefault)

				// The extension warns of a value that it finds when it is loaded, and cannot take.
				replaceConnection(t, l, "SELECT")
				answer, err := c.Query(setting.load)
				Must(t, err)
				Same(t, "warnings in "+answer, strings.Count(answer, "N["), 0)
			})
		}
	}
}

// An empty value is no reset, even on a server connection that has not loaded the extension and shows the two alike.
func TestEmptyValueOfAnExtensionsSetting(t *testing.T) {
	t.Parallel()
	const name = "plpgsql.extra_warnings"
	ways := map[string]Turn{
		"SET":       {Script(Query("SET " + name + " = ''")), "C[SET] Z[I]"},
		"constant":  {Script(Query("SELECT set_config('" + name + "', '', false) IS NULL")), "T D[f] C[SELECT 1] Z[I]"},
		"parameter": {Script(Run("SELECT set_config($1, $2, false) IS NULL", name, ""), Sync), "1 2 D[f] C[SELECT 1] Z[I]"},
	}
	for _, version := range Versions(t, "12", "", "18", "19") {
		l := NewLab(t, version, "default_pool_size = 1")
		for way, turn := range ways {
			for _, at := range []Place{l.Direct(), l.Transaction()} {
				t.Run(version+", "+way+", "+at.Name, func(t *testing.T) {
					replaceConnection(t, l, "SELECT")
					c := MustLogin(t, at)
					defer c.Terminate()
					Must(t, c.Hold(Conversation{turn}))
					c.Does(t, "BEGIN", "SET "+name+" = 'all'", "ROLLBACK")

					replaceConnection(t, l, "DO 'BEGIN END'")
					c.Does(t, "DO 'BEGIN END'")
					c.Asks(t, "SELECT '<' || current_setting('"+name+"') || '>'", "<>")
				})
			}
		}
	}
}

// The reset of a custom setting and an empty value of its own look alike, unless the setting has a default.
func TestEmptyCustomSettingMoves(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1")
	l.SQL("ALTER DATABASE "+l.DB+" SET app.region = 'eu'",
		"CREATE FUNCTION run(sql text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE sql; END'",
		"CREATE FUNCTION leave_region() RETURNS text LANGUAGE sql AS $$SELECT set_config('app.region', '', false)$$")
	const read = "SELECT concat_ws(' ', '<', current_setting('app.region'), current_setting('app.tenant'), '>')"

	c := MustLogin(t, l.Transaction(), "app.tenant", "a")
	for _, step := range []struct{ sql, want string }{
		{"SET app.region = ''", "<  a >"},
		{"SET app.tenant = ''", "<   >"},
		{"SELECT run('SELECT 1')", "<   >"},
		{"RESET app.region", "< eu  >"},
		{"SET app.region = 'us'; SELECT leave_region()", "<   >"},
		{"RESET ALL", "< eu a >"},
	} {
		c.Does(t, step.sql)
		replaceConnection(t, l, "SELECT")
		c.Asks(t, read, step.want)
	}

	c = MustLogin(t, l.Transaction())
	c.Does(t, "SET app.tenant = 'a'", "RESET app.tenant")
	replaceConnection(t, l, "SELECT")
	c.Asks(t, read, "< eu  >")
}

// After a refused SET the setting has the server's value, which the client's role could not set on another connection either.
func TestRefusedSetOfAnExtensionsSetting(t *testing.T) {
	t.Parallel()
	options := ServerOptions(pgcluster.ForTest(t, ""))
	options.Conf["shared_preload_libraries"] = "pg_stat_statements"
	node := pgcluster.New(t, options).Primary()
	pooler := StartPooler(t, Settings{Host: node.Addr(), DBName: "postgres", Lines: []string{"default_pool_size = 1"}})
	l := &Lab{T: t, Node: node, DB: "postgres", Pooler: pooler}

	c := MustLogin(t, l.Transaction())
	c.Does(t, "SET app.tenant = 'a'")
	for _, refused := range []struct{ name, value, code, byDefault string }{
		{"pg_stat_statements.track", "all", "42501", "top"},
		{"pg_stat_statements.save", "off", "55P02", "on"},
	} {
		c.Says(t, "E["+refused.code+"] Z[I]", Query("SET "+refused.name+" = '"+refused.value+"'"))
		replaceConnection(t, l, "SELECT")
		c.Asks(t, "SHOW "+refused.name, refused.byDefault)
		c.Asks(t, "SHOW app.tenant", "a")
	}
}
