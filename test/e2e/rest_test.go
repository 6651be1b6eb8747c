package e2e

import "testing"

// A standby is promoted while the shard rests, and no timer will have it asked: whatever a client sends first stays away from the old primary.
func TestFirstWriteAfterARest(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1, shard: []string{`role_check_interval = "5m"`, `evidence_ttl = "15m"`, `unhealthy_after = "20m"`}})
	old, next := g.nodes[0], g.nodes[1]
	const insert = "INSERT INTO written VALUES ('refused', pg_backend_pid())"
	pooled := g.on(old, g.transaction(), "read-write", "")
	holders := map[*raw]string{
		g.on(old, g.session(), "read-write", ""):                               insert,
		g.on(old, g.transaction(), "read-write", "SELECT pg_advisory_lock(1)"): insert,
		g.on(old, g.transaction(), "read-write", "BEGIN; "+insert):             "COMMIT",
	}
	g.until(next, "SELECT bool_or(now() - query_start > '1s') FROM pg_stat_activity WHERE application_name = 'fencepost monitor'")
	g.promote(next)
	for c, sql := range holders {
		must(t, c.send(query(sql)))
	}
	_, err := pooled.query("INSERT INTO written VALUES ('probe', 1)")
	should(t, err)
	for c, sql := range holders {
		if got, err := c.first("EZ"); err != nil || got != "E[57P01]" && got != "E[08006]" { // known not to be committed
			t.Errorf("%s: %s, %v", sql, got, err)
		}
	}
	same(t, "rows on the old primary", g.written(old), "0")
	same(t, "rows on the new one", g.written(next), "1")
}
