package e2e

import (
	"strings"
	"testing"
)

const tenantTrigger = "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION tenant()"

// newMigrationLab has two clients of tenant 1, who own what tenantTrigger needs. Only DDL that passes makes Fencepost look again.
func newMigrationLab(t *testing.T, size string) (l *lab, a, b *raw) {
	l = newLab(t, "15", "default_pool_size = "+size, `catalog_interval = "10m"`)
	l.sql("CREATE TABLE t (n int)", "ALTER TABLE t OWNER TO "+anyUser,
		"CREATE FUNCTION tenant() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN SET app.tenant = 2; RETURN NEW; END$$")
	a, b = mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	l.knowsCatalog(a)
	a.does(t, "SET app.tenant = 1")
	b.does(t, "SET app.tenant = 1")
	return l, a, b
}

// A statement that was sent before a trigger was committed fires it all the same, whichever of the two is answered first.
func TestWaiterBehindAMigration(t *testing.T) {
	t.Parallel()
	for _, first := range []string{"migration", "waiter"} {
		t.Run(first, func(t *testing.T) {
			t.Parallel()
			l, a, b := newMigrationLab(t, "2")
			migration, gate := mustLogin(t, l.transaction()), mustLogin(t, l.direct())
			gate.does(t, "SELECT pg_advisory_lock(1)")
			migration.does(t, "BEGIN", tenantTrigger)
			insert, commit := "INSERT INTO t SELECT 1 FROM pg_advisory_xact_lock(1)", "COMMIT"
			if first == "waiter" {
				insert, commit = "INSERT INTO t VALUES (1)", "COMMIT; SELECT pg_advisory_xact_lock(1)"
			}
			must(t, a.send(query(insert)))
			l.eventually(1, "wait_event = 'relation'")
			must(t, migration.send(query(commit)))
			if first == "migration" {
				migration.says(t, "C[COMMIT] Z[I]")
				migration.does(t, "BEGIN") // leaves the others one connection
				gate.does(t, "SELECT pg_advisory_unlock(1)")
			}
			a.says(t, "C[INSERT 0 1] Z[I]")
			b.asks(t, "SHOW app.tenant", "1")
			if first == "migration" {
				a.asks(t, "SHOW app.tenant", "2")
			}
		})
	}
}

// DDL counts also in a text that is too long to be read.
func TestLongMigration(t *testing.T) {
	t.Parallel()
	_, a, b := newMigrationLab(t, "1")
	a.does(t, tenantTrigger+strings.Repeat(" ", 300<<10))
	b.does(t, "INSERT INTO t VALUES (1)")
	a.asks(t, "SHOW app.tenant", "1")
	b.asks(t, "SHOW app.tenant", "2")
}
