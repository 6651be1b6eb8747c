package sessions

import (
	"fmt"
	"testing"

	. "fencepost/test/e2e"
)

// The next client gets a default that code has changed. The code runs in another database, so that no read of the catalog can help.
func TestNewLoginsSeeDefaultsFromCode(t *testing.T) {
	t.Parallel()
	l := NewOpenLab(t, "18", "transaction", `catalog_interval = "1h"`, "default_pool_size = 1")
	_, elsewhere := NewDatabase(t, "18")
	boss := superuserAt(t, l.Pooler.Addr, elsewhere)
	catalogIsKnown := func() bool {
		boss.Does(t, "SELECT 1")
		return (&Lab{T: t, Pooler: l.Pooler, DB: elsewhere}).CatalogIs("known")
	}
	boss.Does(t, `CREATE PROCEDURE change(size text) LANGUAGE plpgsql AS $$BEGIN
		EXECUTE format('ALTER DATABASE %I SET work_mem = %L', '`+l.DB+`', size); END$$`)
	alter := "ALTER DATABASE " + l.DB + " SET work_mem = '%s'"
	for i, sql := range []string{
		"DO $$BEGIN " + alter + "; END$$",
		"DO $$BEGIN EXECUTE $x$" + alter + "$x$; END$$",
		"CALL change('%s')",
		tooLongToRead("DO $$BEGIN " + alter + "; END$$"),
		"DO $$BEGIN EXECUTE 'ALTER DATABASE ' || $x$" + l.DB + " SET work_mem = '%s'$x$; END$$",
	} {
		Await(t, "the catalog is known", catalogIsKnown)
		onceThrough(l, AnyUser, "SELECT 1")
		size := fmt.Sprint(5+i, "MB")
		boss.Does(t, fmt.Sprintf(sql, size))
		c := MustLogin(t, l.Transaction())
		c.Asks(t, "SHOW work_mem", size)
		c.Terminate()
	}
}
