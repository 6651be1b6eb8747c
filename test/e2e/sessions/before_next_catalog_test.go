package sessions

import (
	"testing"

	. "fencepost/test/e2e"
)

// In these tests, DDL on a direct connection adds code whose effect no list of the session's state shows. The catalog cannot be read.

const callsNewCode = "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION added()"

func triggerFunction(body string) string {
	return "CREATE OR REPLACE FUNCTION added() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN " + body + "; RETURN NEW; END$$"
}

// migrateUnseen runs DDL directly, and keeps Fencepost from reading the catalog until the test ends.
func migrateUnseen(l *Lab, ddl string) {
	// The lock comes first, because a read that is under way could otherwise find the new code.
	MustLogin(l.T, l.Direct(), "user", "postgres").Does(l.T, "BEGIN", blockCatalogReads)
	l.SQL(ddl)
}

func TestNewCodeSetsAnUnknownSetting(t *testing.T) {
	t.Parallel()
	const show = "SELECT concat(current_setting('app.' || reverse('wen'), true), '.')"
	for _, version := range Versions(t, "12", "", "18", "19") {
		for name, body := range map[string]string{"set_config": "PERFORM set_config('app.new', 'mine', false)", "SET": "SET app.new = mine"} {
			t.Run(version+" "+name, func(t *testing.T) {
				t.Parallel()
				l := startGuardLab(t, version)
				l.migrate(triggerFunction("NULL"))
				migrateUnseen(l.Lab, triggerFunction(body)+";"+callsNewCode)
				for _, c := range []*Raw{MustLogin(t, l.Direct()), l.owner} {
					c.Does(t, insertRow)
					l.other.Asks(t, show, ".")
					c.Asks(t, show, "mine.")
				}
			})
		}
	}
}

func TestNewExpressionSetsAnUnknownSetting(t *testing.T) {
	t.Parallel()
	const (
		show = "SELECT concat(current_setting('app.' || reverse('wen'), true), '.')"
		sets = "length(set_config('app.new', 'mine', false))"
	)
	for _, version := range Versions(t, "12", "", "18", "19") {
		for name, c := range map[string]struct{ ddl, sql string }{
			"view":    {"CREATE OR REPLACE VIEW v AS SELECT " + sets + " AS n", "TABLE v"},
			"policy":  {"ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (" + sets + " > 0)", insertRow},
			"default": {"ALTER TABLE t ALTER m SET DEFAULT " + sets, insertRow},
			"check":   {"ALTER TABLE t ADD CHECK (" + sets + " > 0) NOT VALID", insertRow},
			"body":    {"CREATE FUNCTION added() RETURNS int BEGIN ATOMIC SELECT " + sets + "; END; ALTER TABLE t ALTER m SET DEFAULT added()", insertRow},
		} {
			if name == "body" && version == "12" {
				continue
			}
			t.Run(version+" "+name, func(t *testing.T) {
				t.Parallel()
				l := startGuardLab(t, version)
				l.migrate("CREATE VIEW migrated AS SELECT 1")
				migrateUnseen(l.Lab, c.ddl)
				for _, owner := range []*Raw{MustLogin(t, l.Direct()), l.owner} {
					owner.Does(t, c.sql)
					l.other.Asks(t, show, ".")
					owner.Asks(t, show, "mine.")
				}
			})
		}
	}
}

func TestNewCodeKeepsPrivateState(t *testing.T) {
	t.Parallel()
	const isLoaded = "SELECT current_setting('auto_explain.log_analyze', true) IS NOT NULL"
	loader := triggerFunction("LOAD 'auto_explain'") + " SECURITY DEFINER"
	for _, version := range Versions(t, "12", "", "18", "19") {
		for name, c := range map[string]struct{ known, added string }{
			"a new function": {"CREATE VIEW migrated AS SELECT 1", loader + ";" + callsNewCode},
			"a new caller":   {loader, callsNewCode},
		} {
			t.Run(version+" "+name, func(t *testing.T) {
				t.Parallel()
				l := startGuardLab(t, version)
				l.migrate(c.known)
				migrateUnseen(l.Lab, c.added)
				for _, owner := range []*Raw{MustLogin(t, l.Direct()), l.owner} {
					owner.Does(t, insertRow)
					owner.Asks(t, isLoaded, "t")
					l.other.Asks(t, isLoaded, "f")
				}

				l.owner.Does(t, "BEGIN", insertRow)
				l.owner.Terminate()
				l.other.Asks(t, isLoaded, "f")

				for _, sql := range []string{insertRow, "SELECT 1"} {
					inSessionMode := MustLogin(t, l.Session())
					inSessionMode.Asks(t, isLoaded, "f")
					inSessionMode.Does(t, sql)
					inSessionMode.Terminate()
				}
			})
		}
	}
}

func TestNewCodeReadsLastval(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := startGuardLab(t, version)
			l.migrate("CREATE SEQUENCE keys; GRANT ALL ON keys TO PUBLIC")
			l.owner.Does(t, "SELECT nextval('keys')")
			migrateUnseen(l.Lab, "ALTER TABLE t ALTER m SET DEFAULT lastval()")
			for _, c := range []*Raw{MustLogin(t, l.Direct()), l.other} {
				c.Says(t, "E[55000] Z[I]", Query(insertRow))
			}
		})
	}
}

// resetsThenShows is a transaction whose connection is chosen before a trigger resets the client's settings.
var resetsThenShows = []string{"BEGIN", "SELECT 1", insertRow, "SELECT " + seenSQL, "COMMIT"}

func TestNewCodeResetsTheRole(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := startGuardLab(t, version)
			role := l.DB + "_tenant"
			l.migrate("CREATE ROLE " + role + " ROLE " + AnyUser + "; CREATE VIEW migrated AS SELECT 1")
			migrateUnseen(l.Lab, triggerFunction("SET ROLE NONE; RESET ROLE")+";"+callsNewCode)
			direct, through := MustLogin(t, l.Direct(), "role", role), MustLogin(t, l.Transaction(), "role", role)
			for _, sql := range resetsThenShows {
				answersAlike(t, direct, through, Query(sql))
			}
		})
	}
}

func TestResetBeforeTheFirstCatalog(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, version)
			migrateUnseen(l, "CREATE TABLE t (n int); GRANT ALL ON t TO PUBLIC;"+triggerFunction("RESET ALL")+";"+callsNewCode)
			startup := []string{"options", "-c search_path=own,public -c app.tenant=7"}
			direct, through := MustLogin(t, l.Direct(), startup...), MustLogin(t, l.Transaction(), startup...)
			for _, sql := range resetsThenShows {
				answersAlike(t, direct, through, Query(sql))
			}
		})
	}
}

func TestTemporaryTablesAreNoNewCode(t *testing.T) {
	t.Parallel()
	l := startGuardLab(t, "")
	l.migrate(triggerFunction("LOAD 'auto_explain'"))
	pid, err := l.owner.Query("SELECT pg_backend_pid()")
	Must(t, err)
	migrateUnseen(l.Lab, "SELECT 1")
	MustLogin(t, l.Direct()).Does(t, "CREATE TEMP TABLE scratch (n int DEFAULT harmless())",
		"CREATE FUNCTION pg_temp.f() RETURNS int LANGUAGE sql AS 'SELECT 1'")
	before := inspections(l.Lab, l.owner)
	l.owner.Does(t, "SELECT count(*) FROM pg_stats")
	Same(t, "a session check has run", inspections(l.Lab, l.owner) > before, true)
	l.other.Asks(t, "SELECT pg_backend_pid()", pid)
}

// The client begins on a connection that has logged in with its settings, and moves to a shared one when the catalog is known.
func TestEmptyStartupValueSurvivesTheFirstCatalog(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", CatalogStaysKnown)
	l.SQL("ALTER DATABASE " + l.DB + " SET app.region = eu")
	blocker := MustLogin(t, l.Direct(), "user", "postgres")
	blocker.Does(t, "BEGIN", blockCatalogReads)
	c := MustLogin(t, l.Transaction(), "options", "-c app.region=")
	c.Does(t, "RESET ALL")
	blocker.Terminate()
	l.KnowsCatalog(MustLogin(t, l.Transaction()))
	c.Asks(t, "SELECT current_setting('app.region') || '.'", ".")
}
