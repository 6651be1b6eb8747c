package reads

import (
	"testing"

	. "fencepost/test/e2e"
)

// A standby's timeline is in its control file and in pg_stat_wal_receiver. Fresh reads go there only if one of them may be read.
func TestFreshReadsWithoutTheControlFile(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		const revoke = "REVOKE EXECUTE ON FUNCTION pg_control_checkpoint FROM PUBLIC"
		g.SQL(revoke)
		Must(t, g.Node.Exec(t.Context(), revoke))
	})
	c := MustLogin(t, g.database("brief"))
	g.KnowsCatalog(c)
	for range 3 {
		g.write()
		c.Says(t, "T "+g.row(atPrimary)+" C[SELECT 1] Z[I]", Query(readCounter))
	}

	g.SQL("GRANT pg_read_all_stats TO " + AppUser)
	g.write()
	g.diverted(t, c, oneRow, Query(readCounter))
}
