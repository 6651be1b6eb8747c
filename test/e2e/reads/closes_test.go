package reads

import (
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// pgjdbc sends Close messages in front of its BEGIN, with or without a Sync.
func readsAmongCloses(t *testing.T, g *readers, _ *pgcluster.Node) {
	const (
		begun = "C[BEGIN] Z[T] "
		read  = "1 2 %s C[SELECT 1] "
	)
	closes := Script(CloseStatement("old"), ClosePortal("C_1"))
	begin, commit := Query("BEGIN READ ONLY"), Query("COMMIT")
	for _, mode := range []string{"fresh", "lagging"} {
		Must(t, g.Cluster.CatchUp(t.Context()))
		c := g.warm(t, g.Transaction(), "options", "-c fencepost.reads="+mode)
		for _, test := range []struct {
			sent []pgproto3.FrontendMessage
			want string
		}{
			{Script(closes, begin, Run(readCounter), Sync, commit), "3 3 " + begun + read + "Z[T] C[COMMIT] Z[I]"},
			{Script(begin, closes, Query(readCounter), closes, commit), begun + "3 3 T %s C[SELECT 1] Z[T] 3 3 C[COMMIT] Z[I]"},
			{Script(closes, Run("BEGIN READ ONLY"), closes, Run(readCounter), Sync, commit), "3 3 1 2 C[BEGIN] 3 3 " + read + "Z[T] C[COMMIT] Z[I]"},
			{Script(closes, Sync, begin, Run(readCounter), Sync, commit), "3 3 Z[I] " + begun + read + "Z[T] C[COMMIT] Z[I]"},
			{Script(closes, Query(readCounter)), "3 3 " + oneRow},
			{Script(closes, Sync, Query(readCounter)), "3 3 Z[I] " + oneRow},
		} {
			g.diverted(t, c, test.want, test.sent...)
			c.Says(t, "1 Z[I]", Parse("old", "SELECT 1"), Sync)
		}
	}

	// The transaction moves to the primary with a request that has a Close.
	c := g.warm(t, g.Transaction())
	c.Says(t, "1 Z[I]", Parse("old", "SELECT 1"), Sync)
	g.inBlock(t, c)
	got, err := c.Exchange(1, Script(closes, Query("SELECT public.server() FROM scratch"))...)
	Check(t, "a read of an unlogged table", got, err, "3 3 T D["+atPrimary+"] C[SELECT 1] Z[T]")
	c.Says(t, "1 Z[T] C[COMMIT] Z[I]", Parse("old", "SELECT 1"), Sync, commit)
}
