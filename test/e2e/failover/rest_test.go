package failover

import (
	"testing"

	. "fencepost/test/e2e"
)

// A standby is promoted while the shard rests, and no timer will have it asked: whatever a client sends first stays away from the old primary.
func TestFirstWriteAfterARest(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{FollowPromotions, `role_check_interval = "5m"`, `evidence_ttl = "15m"`, `unhealthy_after = "20m"`}})
	old, next := g.Nodes[0], g.Nodes[1]
	const insert = "INSERT INTO written VALUES ('refused', pg_backend_pid())"
	pooled := clientOn(g, old, g.Transaction(), "read-write", "")
	holders := map[*Raw]string{
		clientOn(g, old, g.Session(), "read-write", ""):                               insert,
		clientOn(g, old, g.Transaction(), "read-write", "SELECT pg_advisory_lock(1)"): insert,
		clientOn(g, old, g.Transaction(), "read-write", "BEGIN; "+insert):             "COMMIT",
	}
	g.Until(next, "SELECT bool_or(now() - query_start > '1s') FROM pg_stat_activity WHERE application_name = 'fencepost monitor'")
	g.Promote(next)
	for c, sql := range holders {
		Must(t, c.Send(Query(sql)))
	}
	_, err := pooled.Query("INSERT INTO written VALUES ('probe', 1)")
	Should(t, err)
	for c, sql := range holders {
		if got, err := c.First("EZ"); err != nil || got != "E[57P01]" && got != "E[08006]" { // known not to be committed
			t.Errorf("%s: %s, %v", sql, got, err)
		}
	}
	Same(t, "rows on the old primary", written(g, old), "0")
	Same(t, "rows on the new one", written(g, next), "1")
}
