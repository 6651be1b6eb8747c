package readiness

import "time"

const (
	// lead is for how long other members must have had a primary that this one lacks. After a failover or a restart, the members find
	// the primary at different moments.
	lead = 4 * time.Second
	// silence is for how long an elected primary must have sent nothing. The fault may be with the monitor's connection alone, which is
	// replaced when a probe has had no answer for ten seconds.
	silence = 12 * time.Second
)

// Loss is a shard whose primary this member cannot use.
type Loss struct {
	Shard string
	// Heard is when the primary last answered this member, if it is still elected. It is zero otherwise.
	Heard time.Time
	// SeenByOthers is when another member last checked its primary of that shard. It is zero if none has lately.
	SeenByOthers time.Time
}

// Watch tells a loss of this member alone from a failover. The zero value is ready.
type Watch struct {
	outages map[string]outage
}

type outage struct {
	began time.Time
	// othersSince is the first of an unbroken series of other members' checks after that.
	othersSince time.Time
}

// Step takes all present losses, and returns the shards whose loss is this member's own.
func (w *Watch) Step(now time.Time, losses []Loss) (lost []string) {
	earlier := w.outages
	w.outages = map[string]outage{}
	for _, l := range losses {
		o, isKnown := earlier[l.Shard]
		if !isKnown {
			o.began = now
		}
		switch {
		case !l.SeenByOthers.After(o.began):
			o.othersSince = time.Time{}
		case o.othersSince.IsZero():
			o.othersSince = l.SeenByOthers
		case l.SeenByOthers.Sub(o.othersSince) >= lead && now.Sub(l.Heard) >= silence:
			lost = append(lost, l.Shard)
		}
		w.outages[l.Shard] = o
	}
	return lost
}
