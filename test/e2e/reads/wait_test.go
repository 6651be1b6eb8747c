package reads

import (
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// The manual advises one transaction around WAIT FOR LSN and the read. One standby here has the commit and the other never gets it, so the
// status of WAIT says which row the read must find.
func TestWaitForLSNHoldsForItsTransaction(t *testing.T) {
	t.Parallel()
	pgcluster.NeedAtLeast(t, "19")
	g := newReaders(t, Front{Version: "19", Standbys: 2, Lines: []string{"resolve_commits = true"}})
	g.replays(t, g.Nodes[2], false)
	g.write()
	position := g.Value("SELECT pg_current_wal_flush_lsn()::text")
	Await(t, "the first standby has the commit", func() bool { return g.Holds(g.Nodes[1], "pg_last_wal_replay_lsn() >= '"+position+"'") })
	wait := "WAIT FOR LSN '" + position + "' WITH (TIMEOUT '10ms', NO_THROW)"
	rowAfter := map[string]string{"success": "1", "timeout": "0"}
	g.warm(t, g.Transaction()).Asks(t, wait, "not in recovery")

	for _, setting := range []string{"defer_begin = false", DeferBegin} {
		g.Set(setting)
		for _, begin := range []string{"BEGIN", "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"} {
			var clients [2]*Raw
			for i := range clients {
				clients[i] = MustLogin(t, g.Transaction(), "options", "-c fencepost.target=standby -c search_path=public")
			}
			seen := map[string]bool{}
			Await(t, "transactions have run on both standbys", func() bool {
				var statuses [len(clients)]string
				for i, c := range clients {
					var err error
					c.Does(t, begin)
					statuses[i], err = c.Query(wait)
					Must(t, err)
					seen[statuses[i]] = true
				}
				for i, c := range clients {
					c.Asks(t, "SELECT n FROM counter", rowAfter[statuses[i]])
					c.Does(t, "COMMIT")
				}
				return len(seen) == len(rowAfter)
			})
		}
	}
}
