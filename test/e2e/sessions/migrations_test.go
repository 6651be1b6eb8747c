package sessions

import (
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

const tenantTrigger = "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION tenant()"

// newMigrationLab has two clients of tenant 1, who own what tenantTrigger needs. Only DDL that passes makes Fencepost look again.
func newMigrationLab(t *testing.T, size string) (l *Lab, a, b *Raw) {
	l = NewLab(t, "15", "default_pool_size = "+size, `catalog_interval = "10m"`)
	l.SQL("CREATE TABLE t (n int)", "ALTER TABLE t OWNER TO "+AnyUser,
		"CREATE FUNCTION tenant() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN SET app.tenant = 2; RETURN NEW; END$$")
	a, b = MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(a)
	a.Does(t, "SET app.tenant = 1")
	b.Does(t, "SET app.tenant = 1")
	return l, a, b
}

// A statement that was sent before a trigger was committed fires it all the same, whichever of the two is answered first.
func TestWaiterBehindAMigration(t *testing.T) {
	t.Parallel()
	for _, first := range []string{"migration", "waiter"} {
		t.Run(first, func(t *testing.T) {
			t.Parallel()
			l, a, b := newMigrationLab(t, "2")
			migration, gate := MustLogin(t, l.Transaction()), MustLogin(t, l.Direct())
			gate.Does(t, "SELECT pg_advisory_lock(1)")
			migration.Does(t, "BEGIN", tenantTrigger)
			insert, commit := "INSERT INTO t SELECT 1 FROM pg_advisory_xact_lock(1)", "COMMIT"
			if first == "waiter" {
				insert, commit = "INSERT INTO t VALUES (1)", "COMMIT; SELECT pg_advisory_xact_lock(1)"
			}
			Must(t, a.Send(Query(insert)))
			l.Eventually(1, "wait_event = 'relation'")
			Must(t, migration.Send(Query(commit)))
			if first == "migration" {
				migration.Says(t, "C[COMMIT] Z[I]")
				migration.Does(t, "BEGIN") // leaves the others one connection
				gate.Does(t, "SELECT pg_advisory_unlock(1)")
			}
			a.Says(t, "C[INSERT 0 1] Z[I]")
			b.Asks(t, "SHOW app.tenant", "1")
			if first == "migration" {
				a.Asks(t, "SHOW app.tenant", "2")
			}
		})
	}
}

// A trigger counts although its client has left before Fencepost could see the commit's answer.
func TestMigrationWhoseClientHasLeft(t *testing.T) {
	t.Parallel()
	l, a, b := newMigrationLab(t, "1")
	migration, gate := MustLogin(t, l.Transaction()), MustLogin(t, l.Direct())
	gate.Does(t, "SELECT pg_advisory_lock(1)")
	Must(t, migration.Send(Query("BEGIN; "+tenantTrigger+"; COMMIT; SELECT pg_advisory_xact_lock(1)")))
	l.Eventually(1, "wait_event = 'advisory'")
	migration.Reset()

	a.Does(t, "INSERT INTO t VALUES (1)")
	b.Asks(t, "SHOW app.tenant", "1")
	a.Asks(t, "SHOW app.tenant", "2")
	gate.Does(t, "SELECT pg_advisory_unlock(1)")
}

// DDL counts also in a text that is too long to be read.
func TestLongMigration(t *testing.T) {
	t.Parallel()
	_, a, b := newMigrationLab(t, "1")
	a.Does(t, tenantTrigger+strings.Repeat(" ", 300<<10))
	b.Does(t, "INSERT INTO t VALUES (1)")
	a.Asks(t, "SHOW app.tenant", "1")
	b.Asks(t, "SHOW app.tenant", "2")
}
