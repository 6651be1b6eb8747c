package cancel

import (
	"testing"

	. "fencepost/test/e2e"
)

const (
	awaitsHold    = "SELECT pg_advisory_xact_lock_shared(1)"
	lateWrite     = "INSERT INTO late VALUES (1)"
	catchesCancel = `DO $$BEGIN PERFORM pg_advisory_xact_lock_shared(1); EXCEPTION WHEN query_canceled THEN ` + lateWrite + `; END$$`
	isHeld        = "wait_event = 'advisory'"
)

// Each of these requests would commit after a mere cancel.
func TestTerminatedClientCommitsNothing(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"resolve_commits = false", "resolve_commits = true"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Lines: []string{setting}})
			g.SQL("CREATE TABLE late (n int)", "GRANT ALL ON late TO PUBLIC")
			g.Hold()
			batch := func(sql string) any { return Script(Parse("", sql), Bind("", ""), Execute("", 0), Sync) }
			for _, at := range []Place{g.Direct(), g.Session(), g.Transaction()} {
				caller := MustLogin(t, at)
				for name, requests := range map[string]any{
					"queries":         Script(Query(awaitsHold), Query(lateWrite)),
					"batches":         Script(batch(awaitsHold), batch(lateWrite)),
					"a caught cancel": Query(catchesCancel),
					"a pinned client": Script(Query("SELECT setseed(0)"), batch(catchesCancel)),
				} {
					target := MustLogin(t, at)
					Must(t, target.Send(Script(requests)...))
					g.Eventually(1, isHeld)
					process := g.Value("SELECT pid::text FROM pg_stat_activity WHERE datname = current_database() AND " + isHeld)
					caller.Says(t, signalDone, Query(terminateOf(target)))
					g.Eventually(0, "state <> 'idle' AND pid = "+process)
					Same(t, at.Name+", rows after "+name, g.Value("SELECT count(*)::text FROM late"), "0")
				}
			}
		})
	}
}

func TestFailedTerminationIsNotConfirmed(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	l.Hold()
	caller, writer, inTransaction := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	inTransaction.Does(t, "BEGIN", "SELECT 1")
	Must(t, inTransaction.Send(Query(awaitsHold)))
	Must(t, writer.Blocked("writer"))
	l.Eventually(2, isHeld)
	l.SQL("REVOKE SELECT ON pg_stat_activity FROM PUBLIC")

	caller.Says(t, "E[55000] Z[I]", Query(terminateOf(writer)))
	caller.Says(t, signalDone, Query(terminateOf(inTransaction))) // It cannot commit, so a cancel is enough.
	l.Eventually(0, isHeld)
}
