package shard

import "time"

const (
	// A probe is slow if it takes leastSlowProbe, and slowFactor times as long as the quickest one.
	leastSlowProbe = 25 * time.Millisecond
	slowFactor     = 5
	// slowBecomesUsual is the time after which a host is taken to have moved for good.
	slowBecomesUsual = 24 * time.Hour
)

// Pace compares the last probes of a host with the earlier ones.
type Pace struct {
	// Usual is the duration of the quickest probe.
	Usual time.Duration
	// SlowProbes counts the slow ones in a row, which began at SlowSince.
	SlowProbes int
	SlowSince  time.Time
}

func (p *Pace) note(asked time.Time, took time.Duration) {
	hasMoved := p.SlowProbes > 0 && asked.Sub(p.SlowSince) > slowBecomesUsual
	switch {
	case p.Usual == 0, hasMoved:
		*p = Pace{Usual: took}
	case took < max(leastSlowProbe, slowFactor*p.Usual):
		*p = Pace{Usual: min(p.Usual, took)}
	case p.SlowProbes == 0:
		*p = Pace{Usual: p.Usual, SlowProbes: 1, SlowSince: asked}
	default:
		p.SlowProbes++
	}
}

// isNear reports whether a host answers soon enough to be left to rest. It overlooks a few slow answers, because idle shards probe at the
// same moments and so delay each other. More probes would only add to that.
func (p *Pace) isNear() bool {
	const overlooked = 3
	return p.Usual < nearby && p.SlowProbes <= overlooked
}
