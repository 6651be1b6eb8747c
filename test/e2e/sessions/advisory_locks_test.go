package sessions

import (
	"testing"

	. "fencepost/test/e2e"
)

// Only the server can say that dynamic SQL has taken a lock, and its list of locks is long here.
func TestAdvisoryLockIsKeptBesideManyLocks(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "15", "18", "19") {
		t.Run(version, func(t *testing.T) {
			// The locks would slow down other tests on a shared server.
			g := NewGroup(t, Front{Version: version, Lines: []string{"default_pool_size = 3", `catalog_interval = "1h"`, `lastval_wait = "0s"`}})
			g.SQL("CREATE FUNCTION ask(q text, OUT answer bool) LANGUAGE plpgsql AS $$BEGIN EXECUTE q INTO answer; END$$")
			MustLogin(t, g.Direct()).Does(t, "SELECT count(pg_advisory_lock(n)) FROM generate_series(1, 2500) AS n")
			g.KnowsCatalog(MustLogin(t, g.Transaction()))
			const try = "SELECT ask('SELECT pg_try_ad' || 'visory_lock(-1)')"
			for _, at := range []Place{g.Direct(), g.Transaction()} {
				owner := MustLogin(t, at)
				owner.Asks(t, "SELECT ask('SELECT true')", "t")
				owner.Asks(t, try, "t")
				for range 2 { // One of these would get the owner's connection, if that were idle.
					other := MustLogin(t, at)
					other.Does(t, "BEGIN")
					other.Asks(t, try, "f")
				}
				owner.Asks(t, "SELECT pg_advisory_unlock(-1)", "t")
			}
		})
	}
}
