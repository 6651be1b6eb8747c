package shard

import (
	"slices"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
)

// Reachability says which of a shard's servers this process can use. It is zero for a static shard, whose host is not monitored.
type Reachability struct {
	HasPrimary, HasStandby bool
	// LostPrimary is set if the primary is unknown or does not answer. It is not set while writes wait for a switchover, while a client's
	// login might still find the primary (View.Candidates), or if all hosts have the role replica.
	LostPrimary bool
	// IsIsolated is set while writes are stopped because this member may be cut off together with an old primary.
	IsIsolated bool
	// Heard is when a lost primary last answered, if it is still elected.
	Heard time.Time
}

// Reachability returns which of the shard's servers this process can use, as of the last published view.
func (s *Shard) Reachability() Reachability {
	if r := s.reach.Load(); r != nil {
		return *r
	}
	return Reachability{}
}

func (a *decider) computeReachability(v *View, rows []election.HostRow) *Reachability {
	r := &Reachability{HasStandby: len(v.Standbys) > 0, IsIsolated: a.mem.peers.isolated != ""}
	elected := slices.IndexFunc(rows, func(h election.HostRow) bool { return string(h.Host) == v.Elected })
	switch {
	case a.mem.pause.active(), a.mem.notices.hold != "":
	case elected >= 0 && v.State != health.Failover && a.monitors.hosts[rows[elected].Host].isResponding():
		r.HasPrimary = true
	case len(v.Candidates) > 0:
		// Only a client's login can show whether one of the candidates is the primary, so clients must keep coming.
	case elected >= 0:
		r.LostPrimary = true
		r.Heard = rows[elected].Heard
	default:
		r.LostPrimary = slices.ContainsFunc(rows, func(h election.HostRow) bool { return h.Role != election.RoleReplica })
	}
	return r
}

// isResponding reports whether the monitor gets answers, even if they are errors. w is nil for a host without a monitor.
func (w *watched) isResponding() bool {
	if w == nil {
		return true
	}
	hasContact := w.kind == monitor.Up || w.kind == monitor.Rejected || w.kind == monitor.Senseless
	return hasContact && !w.late
}
