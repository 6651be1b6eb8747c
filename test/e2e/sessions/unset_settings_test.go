package sessions

import (
	"fmt"
	"testing"

	. "fencepost/test/e2e"
)

const (
	insertAudit = "INSERT INTO audit DEFAULT VALUES RETURNING actor"
	setActor    = "SELECT set_config('app.actor', 'alice', true)"
)

func startActorLab(t *testing.T, version string, poolSize int) *Lab {
	l := NewLab(t, version, fmt.Sprint("default_pool_size = ", poolSize), CatalogStaysKnown)
	l.SQL(`CREATE TABLE audit (actor text DEFAULT coalesce(current_setting('app.actor', true), 'system'));
		CREATE TABLE lenient (actor text DEFAULT coalesce(nullif(current_setting('request.sub', true), ''), 'anon'));
		CREATE FUNCTION is_anonymous() RETURNS bool LANGUAGE plpgsql AS $$BEGIN RETURN current_setting('app.actor', true) IS NULL; END$$;
		CREATE FUNCTION act() RETURNS text LANGUAGE sql AS $$` + setActor + `$$;
		CREATE FUNCTION uid() RETURNS text LANGUAGE sql AS $$SELECT nullif(current_setting('request.sub', true), '')$$;
		GRANT ALL ON audit, lenient TO PUBLIC`)
	c := MustLogin(t, l.Transaction())
	l.KnowsCatalog(c)
	c.Terminate()
	return l
}

func TestSettingThatAClientNeverSetIsNull(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := startActorLab(t, version, 1)
			direct, setter, reader := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
			for _, c := range []struct {
				sets  string
				reads []string
			}{
				{setActor, []string{insertAudit}},
				{"BEGIN; SET LOCAL app.actor = 'alice'; COMMIT", []string{"SELECT current_setting('app.actor', true)"}},
				{"SELECT act()", []string{"SELECT is_anonymous()"}},
				{setActor, []string{"BEGIN", insertAudit, "COMMIT"}},
				{setActor, []string{"BEGIN ISOLATION LEVEL SERIALIZABLE", "SHOW transaction_isolation", insertAudit, "COMMIT"}},
				{"SET app.actor = 'alice'", []string{"SHOW app.actor"}},
				{"SELECT 1", []string{insertAudit}},
			} {
				setter.Does(t, c.sets)
				for _, sql := range c.reads {
					want, err := direct.Exchange(1, Script(Run(sql), Sync)...)
					Must(t, err)
					reader.Says(t, want, Script(Run(sql), Sync)...)
				}
			}
		})
	}
}

func TestSettingThatAClientOnceSetIsEmpty(t *testing.T) {
	t.Parallel()
	const read = "SELECT current_setting('app.actor', true) IS NULL"
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := startActorLab(t, version, 1)
			for _, c := range []struct{ sets, reads []string }{
				{[]string{setActor}, []string{read}},
				{[]string{"BEGIN", "SET LOCAL app.actor = 'alice'", "ROLLBACK"}, []string{"SHOW app.actor"}},
				{[]string{"SET app.actor = 'alice'", "RESET app.actor"}, []string{insertAudit}},
				{[]string{"SET app.actor = 'alice'", "DISCARD ALL"}, []string{"BEGIN", "SELECT 1", "SELECT is_anonymous()", "COMMIT"}},
				{[]string{"DO $$BEGIN SET app.actor = 'alice'; END$$", "RESET ALL"}, []string{"BEGIN", read, "COMMIT"}},
				{[]string{"BEGIN", "CREATE FUNCTION pg_temp.f() RETURNS text LANGUAGE sql AS $$" + setActor + "$$", "ROLLBACK"}, []string{read}},
			} {
				direct, through := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction())
				direct.Does(t, c.sets...)
				through.Does(t, c.sets...)
				l.Command("RECONNECT")
				for _, sql := range c.reads {
					answersAlike(t, direct, through, Script(Run(sql), Sync)...)
				}
				through.Terminate()
			}
		})
	}
}

func TestUnsetSettingsCostNoLoginPerRequest(t *testing.T) {
	t.Parallel()
	// countProcesses runs each request thirty times, on a client connection of its own.
	countProcesses := func(l *Lab, requests ...[]string) int {
		processes := map[string]bool{}
		for range 30 {
			for _, request := range requests {
				c := MustLogin(t, l.Transaction())
				c.Does(t, "BEGIN")
				c.Does(t, request...)
				pid, err := c.Query("SELECT pg_backend_pid()")
				Must(t, err)
				processes[pid] = true
				c.Does(t, "COMMIT")
				c.Terminate()
			}
		}
		return len(processes)
	}
	l := startActorLab(t, "", 1)
	readsLeniently := []string{"SELECT uid(), coalesce(current_setting('request.sub', true), '')", "INSERT INTO lenient DEFAULT VALUES"}
	Same(t, "processes for lenient reads", countProcesses(l, []string{"SELECT set_config('request.sub', 'alice', true)"}, readsLeniently), 1)
	Same(t, "processes for clients that all set it", countProcesses(l, []string{setActor, insertAudit}), 1)
	if n := countProcesses(l, []string{"SELECT 1", setActor, insertAudit}); n > 1 {
		t.Errorf("clients that set it late have used %d processes", n)
	}

	// Without the separation of the two kinds, each round would replace a connection. That also happens while the pool grows, which takes
	// longer on a busy machine, so the first thirty rounds do not count.
	l = startActorLab(t, "", 4)
	bothKinds := [][]string{{setActor, insertAudit}, {insertAudit}}
	countProcesses(l, bothKinds...)
	if n := countProcesses(l, bothKinds...); n > 15 {
		t.Errorf("clients of both kinds have used %d processes", n)
	}
	Same(t, "the actors", l.Value("SELECT string_agg(DISTINCT actor, ',') FROM audit"), "alice,system")
}

func TestUnsetSettingsInSessionMode(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := startActorLab(t, version, 1)
			session := func(at Place, statements ...string) (lastResult string) {
				c := MustLogin(t, at)
				defer c.Terminate()
				for _, sql := range statements {
					var err error
					lastResult, err = c.Query(sql)
					Must(t, err, sql)
				}
				return lastResult
			}
			for _, sets := range []string{"SET app.actor = alice", "SELECT act()"} {
				for _, at := range []Place{l.Direct(), l.Session()} {
					session(at, sets, insertAudit)
					Same(t, "the actor of the next client", session(at, "SELECT 1", insertAudit), "system")
				}
			}

			processes := map[string]bool{}
			for range 20 {
				processes[session(l.Session(), "SELECT 1", "SET app.actor = alice", insertAudit, "SELECT pg_backend_pid()")] = true
			}
			if len(processes) > 2 {
				t.Errorf("clients that all set it have used %d processes", len(processes))
			}
		})
	}
}

func TestSettingWithABoundNameInSessionMode(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		l := NewLab(t, version, "default_pool_size = 1", "quick_pool_size = 0")
		earlier := MustLogin(t, l.Session())
		_, err := earlier.Exchange(1, Script(Run("SELECT set_config($1, $2, true)", "app.actor", "alice"), Sync)...)
		Must(t, err)
		earlier.Terminate()
		answersAlike(t, MustLogin(t, l.Direct()), MustLogin(t, l.Session()), Query("SELECT current_setting('app.actor', true)"))
	}
}
