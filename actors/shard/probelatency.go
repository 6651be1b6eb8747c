package shard

import "time"

const (
	// A probe is slow if it takes at least minSlowProbeDuration, and also at least slowProbeFactor times as long as the quickest probe.
	minSlowProbeDuration = 25 * time.Millisecond
	slowProbeFactor      = 5
	// latencyBaselineResetAfter is how long probes must stay slow before the host is taken to have moved for good, and gets a new baseline.
	latencyBaselineResetAfter = 24 * time.Hour
)

// ProbeLatencyTrend compares the duration of a host's latest probes with that of its earlier ones.
type ProbeLatencyTrend struct {
	// Baseline is the duration of the quickest probe.
	Baseline time.Duration
	// ConsecutiveSlow counts the latest probes that were slow in a row. The first of them was sent at SlowSince.
	ConsecutiveSlow int
	SlowSince       time.Time
}

func (p *ProbeLatencyTrend) record(asked time.Time, took time.Duration) {
	hasMoved := p.ConsecutiveSlow > 0 && asked.Sub(p.SlowSince) > latencyBaselineResetAfter
	switch {
	case p.Baseline == 0, hasMoved:
		*p = ProbeLatencyTrend{Baseline: took}
	case took < max(minSlowProbeDuration, slowProbeFactor*p.Baseline):
		*p = ProbeLatencyTrend{Baseline: min(p.Baseline, took)}
	case p.ConsecutiveSlow == 0:
		*p = ProbeLatencyTrend{Baseline: p.Baseline, ConsecutiveSlow: 1, SlowSince: asked}
	default:
		p.ConsecutiveSlow++
	}
}

// isLowLatency reports whether a host answers quickly enough to be probed less often while the shard is idle. It overlooks a few slow
// answers, because idle shards probe at the same moments and so delay each other. More probes would only add to that delay.
func (p *ProbeLatencyTrend) isLowLatency() bool {
	const overlooked = 3
	return p.Baseline < maxRestingProbeLatency && p.ConsecutiveSlow <= overlooked
}
