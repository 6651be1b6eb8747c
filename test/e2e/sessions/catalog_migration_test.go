package sessions

import (
	"testing"

	. "fencepost/test/e2e"
)

// Fencepost puts its reads of the catalog off during a long migration. No client asks for the last one here.
func TestCatalogIsReadAfterALongMigration(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", CatalogStaysKnown, `lastval_wait = "0s"`)
	l.SQL("GRANT CREATE ON SCHEMA public TO PUBLIC")
	owner, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	owner.Does(t, "CREATE TABLE t (n int)")
	l.KnowsCatalog(owner)
	before := l.Measured("catalog_looks_total")
	Await(t, "two reads during the migration", func() bool {
		for range 50 {
			owner.Does(t, "CREATE OR REPLACE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'")
		}
		return l.Measured("catalog_looks_total") >= before+2
	})
	owner.Does(t, "CREATE FUNCTION tenant() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN SET app.tenant = 2; RETURN NEW; END$$", tenantTrigger)
	keepsTenantApart(t, owner, other)
	Await(t, "the catalog is known", func() bool { return l.CatalogIs("known") })
}
