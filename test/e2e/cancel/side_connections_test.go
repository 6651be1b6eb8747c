package cancel

import (
	"fmt"
	"testing"

	. "fencepost/test/e2e"
)

// slowLogins notes how many connections for cancels there are at each of their logins. The login then waits for an advisory lock.
const slowLogins = `CREATE FUNCTION slow_login() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER AS $$BEGIN
	IF current_setting('application_name') = 'fencepost cancel' THEN
		INSERT INTO public.crowds SELECT count(*) FROM pg_stat_activity WHERE application_name = 'fencepost cancel' AND datname = current_database();
		PERFORM pg_advisory_xact_lock_shared(7, 7);
	END IF;
END$$`

func TestSideConnectionsAreBounded(t *testing.T) {
	t.Parallel()
	const users = 8
	n, db := NewDatabase(t, "18")
	sections := ""
	for i := range users {
		sections += fmt.Sprintf("[users.%s_%d]\npassword = 'any'\n", db, i)
	}
	settings := Settings{Host: n.Addr(), DBName: db, Sections: sections, Lines: []string{"default_pool_size = 1", "quick_pool_size = 0", patientPool}}
	l := &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, settings)}
	var callers, targets []*Raw
	for i := range users {
		user := fmt.Sprintf("%s_%d", db, i)
		l.SQL("CREATE ROLE " + user + " LOGIN PASSWORD 'any'")
		callers = append(callers, MustLogin(t, l.Transaction(), "user", user))
		targets = append(targets, MustLogin(t, l.Transaction(), "user", user))
	}
	l.Hold()
	for _, target := range targets { // Every pool is now full.
		Must(t, target.Blocked("target"))
	}
	l.SQL("CREATE TABLE crowds (n int)", slowLogins, "CREATE EVENT TRIGGER slow_login ON login EXECUTE FUNCTION slow_login()")
	gate := MustLogin(t, l.Direct())
	gate.Does(t, "SELECT pg_advisory_lock(7, 7)")

	for i, caller := range callers {
		Must(t, caller.Send(Query(cancelOf(targets[i]))))
	}
	Await(t, "two logins wait", func() bool { return l.Backends("application_name = 'fencepost cancel' AND "+waitsForTable) >= 2 })
	gate.Terminate()
	for i, caller := range callers {
		Must(t, caller.Expect(signalDone))
		got, err := targets[i].Answers(1)
		Must(t, err)
		Mentions(t, "the target's answer", got, targetStopped)
	}
	Same(t, "the most connections at a time", l.Value("SELECT max(n)::text FROM crowds"), "2")
}

func TestLateTerminationCancelsFirst(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	caller, target, gate := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction()), MustLogin(t, l.Direct())
	gate.Does(t, "SELECT pg_advisory_lock(7, 7)")
	l.SQL(`CREATE FUNCTION hang() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN
		IF current_setting('application_name') = 'fencepost terminate' THEN PERFORM pg_advisory_xact_lock_shared(7, 7); END IF;
	END$$`, "CREATE EVENT TRIGGER hang ON login EXECUTE FUNCTION hang()", "CREATE TABLE kept (n int)", "GRANT ALL ON kept TO PUBLIC")
	Must(t, target.Send(Query("INSERT INTO kept SELECT 1 FROM pg_sleep(600)")))
	l.Eventually(1, "wait_event = 'PgSleep'")
	caller.Says(t, signalDone, Query(terminateOf(target)))
	l.Eventually(0, "wait_event = 'PgSleep'")
	gate.Terminate()
}
