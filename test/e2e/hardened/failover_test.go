package hardened

import (
	"testing"
	"time"

	. "fencepost/test/e2e"
)

// A role that may see nothing but a server's role and timeline follows a promotion, and its answers do not mislead the election.
func TestFailoverWithLeastPrivileges(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "18") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Version: version, Standbys: 1, Lines: []string{`reads = "fresh"`}})
			primary, standby := g.Nodes[0], g.Nodes[1]
			revoke := func(target string) {
				g.SQL("REVOKE " + target + " FROM PUBLIC")
				Must(t, g.Cluster.CatchUp(t.Context()))
				g.Command("RECONNECT")
				g.Writes(primary)
				g.Reads("standby", standby)
			}
			revoke("SELECT ON pg_stat_wal_receiver")

			revoke("EXECUTE ON FUNCTION pg_postmaster_start_time")
			MustServe(t, g.Lab, 50)

			revoke(`EXECUTE ON FUNCTION to_regprocedure, pg_control_system, pg_control_checkpoint, pg_show_all_settings,
				pg_last_xact_replay_timestamp, pg_stat_get_wal_receiver, pg_current_wal_insert_lsn, pg_last_wal_replay_lsn, txid_current_snapshot`)
			g.SQL("ALTER ROLE " + AppUser + " SET default_transaction_read_only = on")
			MustLogin(t, g.Session(), "user", AppUser).Asks(t, "SHOW transaction_read_only", "on")
			Same(t, "failures of the primary", len(g.Pooler.Lines(time.Time{}, "lacks its")), 0)

			c := MustLogin(t, g.Transaction())
			g.By("before", primary)(c.Where(true))
			Must(t, g.Cluster.CatchUp(t.Context()))
			Must(t, primary.Kill())
			g.Promote(standby)
			g.Elects(standby, "healthy")
			g.By("after", standby)(c.Where(true))
		})
	}
}
