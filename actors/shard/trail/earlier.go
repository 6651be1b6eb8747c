package trail

import (
	"cmp"
	"time"

	"fencepost/actors/shard/known"
	"fencepost/internal/role"
)

// A process that has just started has no trail. Until it has one, it judges by how far another process has seen the primary come.

// Primary names the server that the election chose last. It is zero after FORGET.
type Primary = known.Copy

// recalledPrimary is what another process knew of its primary.
type recalledPrimary struct {
	Primary
	Progress
	seen time.Time
}

// RecallPrimary takes the last primary of another process, and how far that had come when it was seen. It may be called at any time,
// and ignores what was seen before the last such report. The server is a fork if this process begins with another one on its timeline.
func (t *Trail) RecallPrimary(primary Primary, p Progress, seen time.Time) {
	if primary.Host == "" || seen.Before(t.recalled.seen) {
		return
	}
	isKnown := primary == t.recalled.Primary
	if isKnown {
		p = filled(p, t.recalled.Progress)
	}
	t.recalled = recalledPrimary{primary, p, seen}
	stillWrites := !isKnown || t.earlier.StillWrites // a repetition does not undo ForgetWriters
	fork := role.Fork{Position: max(p.Position, 1), Timeline: primary.Timeline, StartedMicros: p.StartedMicros, StillWrites: stillWrites}
	t.earlier = ForkedHost{Host: primary.Host, SystemID: primary.SystemID, Fork: fork}
}

// Progress is how far the primary has come with its commits, as this process or another one has seen.
func (t *Trail) Progress(primary Primary) Progress {
	own := t.ownProgress(primary)
	if t.recalled.Primary != primary {
		return own
	}
	return filled(own, t.recalled.Progress)
}

// gave reports whether an answer is that primary's own, at its old address or, without a restart, at another one.
func (r *recalledPrimary) gave(o role.Observation) bool {
	switch {
	case o.SystemID != r.SystemID || o.Timeline != r.Timeline:
		return false
	case o.Host == r.Host:
		return true
	case r.StartedMicros != 0:
		return o.Started.UnixMicro() == r.StartedMicros
	}
	// Older versions kept no start time. The primary was running then, and has come at least as far.
	return o.Started.Before(r.seen) && o.Flushed >= r.Position && o.Ended >= r.Ended
}

// isAheadOf reports whether another server is out of recovery and lacks some of that primary's commits.
func (r *recalledPrimary) isAheadOf(o role.Observation) bool {
	sameHistory := positioned(o) && o.SystemID == r.SystemID && o.Timeline >= r.Timeline
	isBehind := forkOf(o) < r.Position || hasEndedFewer(o, r.Ended)
	return sameHistory && !r.gave(o) && isBehind
}

// filled returns p with what it does not know taken from other.
func filled(p, other Progress) Progress {
	return Progress{
		Position:      cmp.Or(p.Position, other.Position),
		Ended:         cmp.Or(p.Ended, other.Ended),
		StartedMicros: cmp.Or(p.StartedMicros, other.StartedMicros),
	}
}
