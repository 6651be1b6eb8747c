package operations

import (
	"regexp"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// hold leaves a direct connection in a transaction that has run a statement. It lets the pool's role alter the table.
func (l *lockLab) hold(application, sql string) *Raw {
	l.SQL("ALTER TABLE stock OWNER TO client")
	c := MustLogin(l.T, l.Direct())
	c.Does(l.T, "SET application_name = "+application, "BEGIN", sql)
	return c
}

// migrate leaves each statement waiting for its lock.
func (l *lockLab) migrate(at Place, statements ...string) {
	for i, sql := range statements {
		c := MustLogin(l.T, at)
		c.Does(l.T, "SET application_name = 'migrate'")
		Must(l.T, c.Send(Query(sql)))
		l.Eventually(i+1, "wait_event_type = 'Lock'")
	}
}

// followFirstStep runs the commands of the first step, and returns the whole status.
func (l *lockLab) followFirstStep(t *testing.T, command string) string {
	t.Helper()
	page := LeadsWith(t, l.Pooler.Fencepost, "Clients of database transaction are queued behind a waiting "+command+` of the application "migrate"`)
	step := regexp.MustCompile(`\n  1\. .*`).FindString(page)
	for _, command := range regexp.MustCompile(`SELECT pg_cancel_backend\((\d+)\)`).FindAllStringSubmatch(step, -1) {
		l.SQL(command[0])
		l.Eventually(0, "wait_event_type = 'Lock' AND application_name = 'migrate' AND pid = "+command[1])
	}
	return page
}

func queueBehindABackup(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, Settings{})
	backup := l.hold("pg_dump", "LOCK stock IN ACCESS SHARE MODE")
	l.migrate(l.Direct(), "ALTER TABLE stock ADD price int")
	l.crowd()
	Same(t, "the command to end the backup", l.root("SHOW HOLDERS", 3)["end_with"], "NULL")
	Same(t, "it offers to end the backup", strings.Contains(l.followFirstStep(t, "ALTER TABLE"), "pg_terminate_backend"), false)
	l.victimsGoOn()
	backup.Does(t, "COMMIT")
}

func queueWithoutPgLocks(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, Settings{})
	l.SQL("REVOKE SELECT ON pg_locks FROM PUBLIC")
	backup := l.hold("pg_dump", "LOCK stock IN ACCESS SHARE MODE")
	l.migrate(l.Direct(), "ALTER TABLE stock ADD price int")
	l.crowd()
	page := LeadsWith(t, l.Pooler.Fencepost, `Clients of database transaction wait for a lock held by the application "pg_dump"`)
	Mentions(t, "the status", page, "1. Let the backup finish", "To find it")
	l.SQL("SELECT pg_cancel_backend(pid) FROM (" + regexp.MustCompile(`SELECT pid[^;]*`).FindString(page) + ") found")
	l.victimsGoOn()
	backup.Does(t, "COMMIT")
}

func queueInThePool(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, Settings{})
	Must(t, l.hold("report", "TABLE stock").Send(Query("SELECT pg_sleep(600)")))
	l.migrate(l.Transaction(), "VACUUM FULL stock", "TRUNCATE stock")
	l.crowd()
	l.followFirstStep(t, "VACUUM FULL")
	l.victimsGoOn()
}

// The holder is a forgotten transaction, so a later step says how to end it. The second LOCK would be granted if the first were cancelled before it.
func queueOfAnotherMember(t *testing.T, n *pgcluster.Node) {
	l, other := newLockFleet(t, n)
	l.hold("psql", "TABLE stock")
	l.migrate(other.Transaction(), "BEGIN; LOCK stock", "BEGIN; LOCK stock IN SHARE MODE")
	l.crowd()
	l.says("SHOW EXPLANATIONS", "of member m2", "pg_terminate_backend")
	l.followFirstStep(t, "LOCK")
	l.victimsGoOn()
}

// The pool is not full here.
func queueOfAView(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, Settings{})
	l.SQL("CREATE MATERIALIZED VIEW totals AS SELECT 1", "ALTER TABLE totals OWNER TO client")
	l.hold("report", "TABLE totals")
	l.migrate(l.Direct(), "REFRESH MATERIALIZED VIEW totals")
	Must(t, l.PatientLogin().Send(Query("TABLE totals")))
	l.followFirstStep(t, "REFRESH MATERIALIZED VIEW")
	l.Eventually(0, "wait_event_type = 'Lock'")
}

// The holder's own lock blocks the writers, so cancelling the ALTER TABLE would free nobody.
func queueIsNotTheCause(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, Settings{})
	l.hold("billing", "LOCK stock IN SHARE MODE")
	l.migrate(l.Direct(), "ALTER TABLE stock ADD price int")
	l.crowd()
	LeadsWith(t, l.Pooler.Fencepost, `Clients of database transaction wait for a lock held by the application "billing"`)
	l.SQL(l.root("SHOW HOLDERS", 3)["end_with"])
	l.victimsGoOn()
}

// An ordinary autovacuum gives way to an ALTER TABLE, but one that prevents wraparound does not.
func TestQueueBehindAVacuum(t *testing.T) {
	t.Parallel()
	options := ServerOptions("18")
	options.Conf["autovacuum"] = "on"
	options.Conf["autovacuum_naptime"] = "1s"
	l := newLockLab(t, pgcluster.New(t, options).Primary(), Settings{})
	l.SQL("ALTER TABLE stock OWNER TO client",
		"ALTER TABLE stock SET (autovacuum_enabled = off, autovacuum_freeze_max_age = 100000, autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1)",
		"DO $$BEGIN FOR i IN 1..100001 LOOP BEGIN INSERT INTO stock VALUES (2); RAISE 'undo'; EXCEPTION WHEN raise_exception THEN END; END LOOP; END$$")
	Await(t, "the vacuum runs", func() bool {
		return l.Value("SELECT count(*)::text FROM pg_stat_activity WHERE query LIKE 'autovacuum%stock%wraparound)'") == "1"
	})
	l.migrate(l.Direct(), "ALTER TABLE stock ADD price int")
	l.crowd()
	Mentions(t, "the status", l.followFirstStep(t, "ALTER TABLE"), "autovacuum")
	l.victimsGoOn()
}
