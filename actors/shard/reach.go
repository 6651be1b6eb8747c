package shard

import (
	"slices"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
)

// Reach says which of a shard's servers this process can use. It is zero for a static shard, whose host nobody watches.
type Reach struct {
	HasPrimary, HasStandby bool
	// LostPrimary is set if the primary is unknown or does not answer. It is not set while writes wait for a switchover.
	LostPrimary bool
	// Heard is when a lost primary last answered, if it is still elected.
	Heard time.Time
}

// Reach is as of the last view.
func (s *Shard) Reach() Reach {
	if r := s.reach.Load(); r != nil {
		return *r
	}
	return Reach{}
}

func (a *decider) reachUnder(v *View, rows []election.HostRow) *Reach {
	r := &Reach{HasStandby: len(v.Standbys) > 0}
	elected := slices.IndexFunc(rows, func(h election.HostRow) bool { return string(h.Host) == v.Elected })
	switch {
	case a.mem.pause.active(), a.mem.notices.hold != "":
	case elected >= 0 && v.State != health.Failover && a.monitors.hosts[rows[elected].Host].isAnswered():
		r.HasPrimary = true
	case len(v.Candidates) > 0:
		// Only a client's login can show whether one of these is the primary, so clients must keep coming.
	case elected >= 0:
		r.LostPrimary = true
		r.Heard = rows[elected].Heard
	default:
		r.LostPrimary = slices.ContainsFunc(rows, func(h election.HostRow) bool { return h.Role != election.Replica })
	}
	return r
}

// isAnswered reports whether the monitor gets answers, even if they are errors. w is nil for a host without a monitor.
func (w *watched) isAnswered() bool {
	if w == nil {
		return true
	}
	hasContact := w.kind == monitor.Up || w.kind == monitor.Rejected || w.kind == monitor.Senseless
	return hasContact && !w.late
}
