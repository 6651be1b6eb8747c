package admin

import (
	"strings"
	"testing"
	"time"

	"fencepost/internal/reads"
)

// The console, the metrics and the page have the same figures, of all loops together, and nothing of pools without such reads.
func TestReadsAreShown(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		everywhere := func() string {
			return p.session("ops").query("SHOW READS") + fetch(p, "/metrics", "") + fetch(p, "/", "text/html")
		}
		before := everywhere()
		for _, unwanted := range []string{"app|app_owner|", "_reads_total{database", "read_questions_total{", `id="reads"`} {
			if strings.Contains(before, unwanted) {
				t.Errorf("%s before any read", unwanted)
			}
		}
		for _, loop := range p.lanes {
			loop.set(func(l *fakeLanes) {
				c := &l.rows[0].Stats.Reads
				c.OnStandby = 9
				c.CountOnPrimary(reads.ClientPinned)
				c.CountOnPrimary(reads.StandbysBehind)
				c.CountOnPrimary(reads.StandbysBehind)
				for _, wait := range []time.Duration{80 * time.Microsecond, 90 * time.Microsecond, 21 * time.Millisecond} {
					c.BarrierWait.Observe(wait)
				}
			})
		}
		p.shards[0].set(func(s *fakeShard) { s.row.Questions.Primary, s.row.Questions.Standbys = 5, 3 })
		after := everywhere()
		for _, want := range []string{
			"why_primary text\napp|app_owner|24|18|6|75.0|6|100|30000|behind=4, pinned=2\n= SHOW",
			`fencepost_pool_standby_reads_total{database="app",user="app_owner"} 18`,
			`fencepost_pool_primary_reads_total{database="app",reason="behind",user="app_owner"} 4`,
			`fencepost_pool_primary_reads_total{database="app",reason="conflict",user="app_owner"} 0`,
			`fencepost_pool_read_wait_seconds_bucket{database="app",user="app_owner",le="0.0001"} 4`,
			`fencepost_shard_read_questions_total{server="primary",shard="main"} 5`,
			`fencepost_shard_read_questions_total{server="standby",shard="main"} 3`,
			`<td class="n">24<td class="n">75.0<td class="n"><data value="100">100 µs</data><td class="n"><data value="30000">30 ms</data><td class="n">6<td class="prose"><div title="behind">no standby caught up in time (4)</div><div title="pinned">`,
		} {
			if !strings.Contains(after, want) {
				t.Errorf("no %s", want)
			}
		}
	})
}
