package sessions

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// Apache AGE's drivers send LOAD and SET search_path on each connection. Here auto_explain stands for their library.
func TestLoadPinsOnlyIfItLoads(t *testing.T) {
	t.Parallel()
	options := ServerOptions(pgcluster.ForTest(t, "18"))
	options.Conf["shared_preload_libraries"] = `pg_stat_statements, "auto_explain"`
	options.Conf["session_preload_libraries"] = "hstore"
	node := pgcluster.New(t, options).Primary()
	pooler := StartPooler(t, Settings{Host: node.Addr(), DBName: "postgres", Lines: []string{"default_pool_size = 1"}})
	l := &Lab{T: t, Node: node, DB: "postgres", Pooler: pooler}
	const load, ownPath = "LOAD 'auto_explain';", " dynamic_library_path = '/nowhere:$libdir'"
	other := MustLogin(t, l.Transaction(), "user", "postgres")

	for _, c := range []struct {
		sql  []string
		pins bool
	}{
		{[]string{load, "SET search_path = ag_catalog"}, false},
		{[]string{"BEGIN", load, "SET search_path = ag_catalog", "COMMIT"}, false},
		{[]string{"CREATE EXTENSION IF NOT EXISTS hstore; load $$hstore$$; SET search_path = ag_catalog"}, false},
		{[]string{"LOAD 'pg_trgm'"}, true},
		{[]string{load, "LOAD 'pg_trgm'"}, true},
		{[]string{"LOAD 'pg_trgm';" + load}, true},
		{[]string{load + "SELECT setseed(0.5)"}, true},
		{[]string{"DO $$BEGIN LOAD 'pg_trgm'; END$$"}, true},
		{[]string{"SET standard_conforming_strings = off", `SELECT 'a\'b'; LOAD 'pg_trgm'; --'`}, true},
		{[]string{"SET" + ownPath, load}, true},
		{[]string{"SET" + ownPath + ";" + load}, true},
		{[]string{"BEGIN", "SET LOCAL" + ownPath, load, "COMMIT"}, true},
		{[]string{"SET session_preload_libraries = pg_trgm", "LOAD 'pg_trgm'"}, true},
	} {
		client := MustLogin(t, l.Transaction(), "user", "postgres", "application_name", "loader")
		client.Does(t, c.sql...)
		client.Does(t, "SELECT") // The check after the last transaction is over now.
		for _, row := range l.Rows("SHOW CLIENTS") {
			if row["application_name"] == "loader" {
				Same(t, fmt.Sprint(c.sql, " pins"), row["pinned"] == "session", c.pins)
			}
		}
		client.Does(t, "SET application_name = done")
		client.Terminate()
		other.Asks(t, "SELECT current_setting('pg_trgm.similarity_threshold', true) IS NULL AND current_setting('search_path') <> 'ag_catalog'", "t")
	}

	// With one connection, a pin would keep the other client waiting.
	client := MustLogin(t, l.Transaction(), "user", "postgres")
	succeeds(t, client, 1, UnnamedRequest(load)...)
	other.Asks(t, "SELECT 1", "1")

	l.SQL("GRANT pg_read_all_settings TO " + AnyUser) // Fencepost then knows that the library is preloaded.
	for _, at := range []Place{l.Direct(), l.Transaction()} {
		MustLogin(t, at).Says(t, "E[42501] Z[I]", Query(load))
	}
}

func TestLoadOfAPreloadedLibraryIsNotRefused(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	l.SQL("ALTER DATABASE " + l.DB + " SET session_preload_libraries = auto_explain")
	refusing := StartPooler(t, Settings{Host: l.Node.Addr(), DBName: l.DB,
		Sections: "[databases.refusing]\nshard = \"main\"\ndbname = \"" + l.DB + "\"\npin = \"refuse\""})
	c := MustLogin(t, Place{Name: "refusing", Addr: refusing.Addr, Database: "refusing"}, "user", "postgres")
	c.Says(t, "C[LOAD] Z[I]", Query("LOAD 'auto_explain'"))
	c.Says(t, "E[0A000] Z[I]", Query("LOAD 'pg_trgm'"))
}
