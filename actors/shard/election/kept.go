package election

import (
	"time"

	"fencepost/internal/role"
)

// Kept is the last notice of a source that pushes, as a later process needs it: nobody will say it again.
type Kept struct {
	Notice
	// Spent: the servers have moved on since, or have overruled it. Only its generation still counts.
	Spent   bool
	Vacated bool      // it ended a vacancy
	Sitting role.Host // the primary at its time
	Started time.Time // of the server that a switchover leaves
}

// Kept is what there is to keep of a source; false if it has said nothing.
func (s *Sources) Kept(m *Machine, source string) (Kept, bool) {
	r := s.find(source)
	if r == nil || r.heard.IsZero() {
		return Kept{}, false
	}
	spent := !r.live(m.now, s.cfg.TTL) || r.floor < m.bar() || s.dispute.overruled
	return Kept{Notice: r.Notice, Spent: spent, Vacated: r.vacated, Sitting: r.sitting, Started: r.started}, true
}

// Recall takes over what another process has kept, unless a later notice is known. The caller steps the machine afterwards.
func (s *Sources) Recall(m *Machine, source string, k Kept) {
	r := s.find(source)
	if r == nil || k.Generation < r.Generation || k.Generation == r.Generation && k.Asked.Before(r.Asked) {
		return
	}
	r.Notice, r.heard, r.floor, r.vacated, r.sitting, r.started = k.Notice, m.at(k.Asked), m.bar(), k.Vacated, k.Sitting, k.Started
	if r.expired = k.Spent; k.Spent {
		r.heard = r.heard.Add(-s.cfg.TTL)
	}
}
