package web

import (
	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
	"fencepost/internal/metrics"
)

// readFamilies returns the metrics of reads on standbys. A pool appears only after its first read that may use a standby, and then has a
// sample for every reason. Pools that use only the primary therefore add nothing to a scrape.
func readFamilies(pools []*introspect.PoolStatus, shards []ask.ShardReply) []metrics.Family {
	standby := metrics.Family{Name: "pool_standby_reads_total", Type: metrics.Counter, Labels: []string{"database", "user"},
		Help: "Reads of clients with reads = fresh or lagging that a standby has served."}
	primary := metrics.Family{Name: "pool_primary_reads_total", Type: metrics.Counter, Labels: []string{"database", "user", "reason"},
		Help: "Reads that ran on the primary although the setting reads is fresh or lagging. The reasons are the same as in SHOW READS."}
	wait := metrics.Family{Name: "pool_read_wait_seconds", Type: metrics.Distribution, Labels: []string{"database", "user"},
		Help: "With reads = fresh, how long reads waited for a standby to catch up. It includes reads that then ran on the primary."}
	for _, p := range pools {
		if p.Reads() == 0 {
			continue
		}
		c, db, user := &p.Stats.Reads, p.Key.Database, p.Key.ServerUser
		standby.Samples = append(standby.Samples, singleSample(float64(c.OnStandby), db, user)...)
		wait.Samples = append(wait.Samples, metrics.Sample{Labels: []string{db, user}, Histogram: &c.BarrierWait})
		for reason, n := range c.OnPrimaryByReason() {
			primary.Samples = append(primary.Samples, singleSample(float64(n), db, user, reason)...)
		}
	}
	questions := metrics.Family{
		Name:   "shard_read_questions_total",
		Type:   metrics.Counter,
		Labels: []string{"shard", "server"},
		Help:   "Queries that Fencepost ran to get the WAL position of the primary or a standby, with reads = fresh. Reads that wait at the same time share one query.",
	}
	for _, d := range shards {
		if r := d.Row; r != nil && r.Questions.Primary > 0 {
			questions.Samples = append(questions.Samples, singleSample(float64(r.Questions.Primary), r.Name, "primary")...)
			questions.Samples = append(questions.Samples, singleSample(float64(r.Questions.Standbys), r.Name, "standby")...)
		}
	}
	return []metrics.Family{standby, primary, wait, questions}
}
