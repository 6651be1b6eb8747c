package sessions

import (
	"testing"

	. "fencepost/test/e2e"
)

// migratedSchema belongs to the clients' user. leave() sets the tenant, and nothing calls it yet when a row is inserted into t.
const migratedSchema = `GRANT ALL ON SCHEMA public TO PUBLIC; SET ROLE ` + AnyUser + `;
	CREATE TABLE t (n int); CREATE TABLE authors (id int PRIMARY KEY); CREATE TABLE audited (author int);
	CREATE FUNCTION leave(int DEFAULT 0) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN ` + setsTenant + `; RETURN 1; END$$;
	CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM leave(); RETURN NULL; END$$;
	CREATE TRIGGER fire AFTER DELETE OR TRUNCATE ON audited EXECUTE FUNCTION fire();
	CREATE DOMAIN checked AS int CHECK (leave(VALUE) = 1); CREATE DOMAIN defaulted AS int DEFAULT leave();
	INSERT INTO authors VALUES (1); INSERT INTO audited VALUES (1); RESET ROLE`

// checkTenantStaysWithOwner has the owner run a statement that must set its tenant. Both clients must have the same server connection.
func checkTenantStaysWithOwner(t *testing.T, owner, other *Raw, statement string) {
	t.Helper()
	owner.Does(t, "SET app.tenant = ''")
	other.Asks(t, ShowTenant, ".")
	owner.Does(t, statement)
	other.Asks(t, ShowTenant, ".")
	owner.Asks(t, ShowTenant, "acme.")
}

// catalogReads is the number of reads, which changes together with the state in the same row.
func catalogReads(l *Lab) string {
	for _, row := range l.Rows("SHOW CATALOG") {
		if row["database"] == l.DB && row["server"] == "primary" && row["looks"] != "" {
			return row["looks"]
		}
	}
	l.T.Fatal("SHOW CATALOG has no row for the database")
	return ""
}

// The guard cannot tell such DDL from DDL on a direct connection, so with the default isolation the catalog is checked.
func TestPlainMigrationCausesNoCatalogRead(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", CatalogStaysKnown, `lastval_wait = "0s"`, `session_isolation = "catalog"`)
	l.SQL(migratedSchema)
	migration, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(migration)
	reads := catalogReads(l)
	for _, ddl := range []string{
		`ALTER TABLE t ADD COLUMN c int`,
		`ALTER TABLE "t" ADD COLUMN "d" text DEFAULT 'it''s' NOT NULL; ALTER TABLE "t" ALTER COLUMN "d" DROP DEFAULT, ALTER "d" DROP NOT NULL`,
		`ALTER TABLE "audited" ADD "e" character varying, ADD "created_at" timestamp(6) DEFAULT CURRENT_TIMESTAMP NOT NULL`,
		`ALTER TABLE "t" RENAME COLUMN "c" TO "f"`,
		`ALTER TABLE "t" DROP COLUMN "f" CASCADE`,
	} {
		migration.Does(t, "BEGIN", ddl, "COMMIT")
		other.Does(t, insertRow)
	}
	migration.Says(t, "1 2 C[ALTER TABLE] Z[I]", Parse("", "ALTER TABLE t ADD g jsonb"), Bind("", ""), Execute("", 0), Sync)
	migration.Says(t, "1 2 C[ALTER TABLE] Z[I]", Parse("s", "ALTER TABLE t ADD h uuid"), Bind("", "s"), Execute("", 0), Sync)
	l.KnowsCatalog(other)
	Same(t, "reads after plain DDL", catalogReads(l), reads)
	checkTenantStaysWithOwner(t, migration, other, "DELETE FROM audited")

	migration.Does(t, "ALTER TABLE t ADD i serial")
	Await(t, "the catalog is read after a serial column", func() bool { return catalogReads(l) != reads })
}

// The catalog lasts for an hour, so only the statement's text can tell Fencepost of the new code.
func TestDoubtfulMigrationLeaksNothing(t *testing.T) {
	t.Parallel()
	const shadow = "SET search_path = public, pg_catalog; "
	for name, c := range map[string]struct{ preparation, ddl, statement string }{
		"check of a domain":   {"", "ALTER TABLE t ADD c int, ADD d checked", insertRow},
		"default of a domain": {"", "ALTER TABLE t ADD c int; ALTER TABLE t ADD d defaulted", insertRow},
		"domain named text":   {"CREATE DOMAIN public.text AS checked", shadow + "ALTER TABLE t ADD c text; RESET search_path", insertRow},
		"table named date":    {"CREATE TABLE public.date (c checked)", shadow + "ALTER TABLE t ADD c date; RESET search_path", "INSERT INTO t VALUES (1, '(1)')"},
		"default":             {"", "ALTER TABLE t ADD c int DEFAULT 1 + leave()", insertRow},
		"cast in a default":   {"", "ALTER TABLE t ADD c int DEFAULT '1'::checked", insertRow},
		"function named now": {"CREATE FUNCTION public.now() RETURNS int LANGUAGE sql AS 'SELECT leave()'",
			shadow + "ALTER TABLE t ADD c int DEFAULT now(); RESET search_path", insertRow},
		"default that hid a domain's": {"ALTER TABLE t ADD c defaulted DEFAULT 1", "ALTER TABLE t ALTER c DROP DEFAULT", insertRow},
		"generated column":            {"", "ALTER TABLE t ADD c int GENERATED ALWAYS AS (n + leave()) STORED", insertRow},
		"check":                       {"", "ALTER TABLE t ADD c int NOT NULL DEFAULT 1 CHECK (c = leave())", insertRow},
		"foreign key with an action":  {"", "ALTER TABLE audited ADD c int DEFAULT 1 REFERENCES authors ON DELETE CASCADE", "DELETE FROM authors"},
		"foreign key without one":     {"", "ALTER TABLE audited ADD FOREIGN KEY (author) REFERENCES authors", "TRUNCATE authors CASCADE"},
		"renamed table":               {"", "ALTER TABLE audited RENAME TO renamed", "DELETE FROM renamed"},
		"enabled trigger":             {addTrigger + "; ALTER TABLE t DISABLE TRIGGER g", "ALTER TABLE t ADD c int, ENABLE TRIGGER g", insertRow},
		"overload for a new type": {`CREATE FUNCTION f(int) RETURNS int LANGUAGE internal AS 'int4abs';
			CREATE FUNCTION f(bigint) RETURNS int LANGUAGE sql AS 'SELECT leave()'; ALTER TABLE t ADD CHECK (f(n) = 1)`,
			"ALTER TABLE t ALTER n TYPE bigint", insertRow},
		"event trigger":                  {eventTrigger(addTrigger), "ALTER TABLE t ADD c int", insertRow},
		"event trigger with dynamic SQL": {eventTrigger("EXECUTE btrim('" + addTrigger + "')"), "ALTER TABLE t ADD c int", insertRow},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, owner, other := newSharedConnection(t, "", migratedSchema, c.preparation)
			owner.Does(t, c.ddl)
			l.KnowsCatalog(other)
			checkTenantStaysWithOwner(t, owner, other, c.statement)
		})
	}
}

// eventTrigger returns the DDL for one that runs a statement after each ALTER TABLE. The clients' user can replace its function.
func eventTrigger(statement string) string {
	return eventFunction(statement) + "; ALTER FUNCTION after_alter OWNER TO " + AnyUser +
		"; CREATE EVENT TRIGGER after_alter ON ddl_command_end WHEN TAG IN ('ALTER TABLE') EXECUTE FUNCTION after_alter()"
}

func eventFunction(statement string) string {
	return "CREATE OR REPLACE FUNCTION after_alter() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN " + statement + "; END$$"
}

// The first read has its snapshot before the event trigger creates a trigger, and ends after that.
func TestEventTriggerDuringTheFirstCatalogRead(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", CatalogStaysKnown)
	l.SQL(migratedSchema)
	l.SQL(eventTrigger(addTrigger))
	locker := MustLogin(t, l.Direct(), "user", "postgres")
	locker.Does(t, "BEGIN", blockCatalogReads)
	owner, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	Await(t, "the read waits for the lock", func() bool {
		owner.Does(t, "SELECT 1")
		return l.Value("SELECT count(*)::text FROM pg_locks WHERE NOT granted AND relation = 'pg_inherits'::regclass"+
			" AND database = (SELECT oid FROM pg_database WHERE datname = current_database())") != "0"
	})
	owner.Does(t, "ALTER TABLE t ADD c int")
	locker.Does(t, "ROLLBACK")
	l.KnowsCatalog(other)
	checkTenantStaysWithOwner(t, owner, other, insertRow)
}

// The event trigger gets its DDL, and the catalog is read again, while the ALTER TABLE is already waiting on the server.
func TestEventTriggerOvertakesAMigration(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 2", CatalogStaysKnown)
	l.SQL(migratedSchema)
	l.SQL(eventTrigger("NULL"))
	migration, owner, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(owner)
	locker := MustLogin(t, l.Direct())
	locker.Does(t, "BEGIN", "LOCK t")
	Must(t, migration.Send(Query("ALTER TABLE t ADD c int")))
	l.Eventually(1, "wait_event = 'relation'")
	owner.Does(t, eventFunction(addTrigger))
	l.KnowsCatalog(owner)
	locker.Does(t, "ROLLBACK")
	migration.Says(t, "C[ALTER TABLE] Z[I]")
	migration.Does(t, "BEGIN") // This leaves the others one connection.
	l.KnowsCatalog(owner)
	checkTenantStaysWithOwner(t, owner, other, insertRow)
}
