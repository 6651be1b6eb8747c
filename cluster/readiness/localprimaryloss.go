package readiness

import "time"

const (
	// minPeerLead is how long other members must have had a primary that this member lacks, before the loss counts as local. After a
	// failover or a restart, the members find the primary at different moments.
	minPeerLead = 4 * time.Second
	// minPrimarySilence is how long an elected primary must have been silent before it counts as lost. The fault may be with the monitor's
	// connection alone, which is replaced when a probe has had no answer for ten seconds.
	minPrimarySilence = 12 * time.Second
)

// PrimaryLoss is a shard whose primary this member cannot use.
type PrimaryLoss struct {
	Shard string
	// LastAnswerAt is when the primary last answered this member, if it is still elected. It is zero otherwise.
	LastAnswerAt time.Time
	// SeenByOthersAt is when another member last checked its primary of the shard. It is zero if no member has done so recently.
	SeenByOthersAt time.Time
}

// LocalLossDetector distinguishes the loss of a primary by this member alone from a failover. The zero value is ready to use.
type LocalLossDetector struct {
	outages map[string]outage
}

type outage struct {
	began time.Time
	// seenByOthersSince is the start of an unbroken series of checks of the primary by other members since the outage began, or zero.
	seenByOthersSince time.Time
}

// Update takes all current losses, and returns the shards whose primary only this member has lost.
func (w *LocalLossDetector) Update(now time.Time, losses []PrimaryLoss) (lost []string) {
	earlier := w.outages
	w.outages = map[string]outage{}
	for _, l := range losses {
		o, isKnown := earlier[l.Shard]
		if !isKnown {
			o.began = now
		}
		switch {
		case !l.SeenByOthersAt.After(o.began):
			o.seenByOthersSince = time.Time{}
		case o.seenByOthersSince.IsZero():
			o.seenByOthersSince = l.SeenByOthersAt
		case l.SeenByOthersAt.Sub(o.seenByOthersSince) >= minPeerLead && now.Sub(l.LastAnswerAt) >= minPrimarySilence:
			lost = append(lost, l.Shard)
		}
		w.outages[l.Shard] = o
	}
	return lost
}
