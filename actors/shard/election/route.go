package election

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// route keeps a server that has several addresses, as a name with IPv4 and IPv6 does, on the one that it was elected at: electing another
// ends all work on the first. A server that refuses connects for a moment does so at all of them, and any may be the first to answer again.
type route struct {
	last  role.Observation // the evidence of the host elected last
	until time.Time        // so long the server's other addresses wait for that one; zero: none does
}

// among picks one of the addresses of one server that could be elected; nil: there is none, or none yet.
func (r *route) among(m *Machine, addresses []*host) *host {
	until := r.until
	r.until = time.Time{}
	if len(addresses) == 0 {
		return nil
	}
	last := m.find(r.last.Host)
	if last == nil || !r.last.SameServer(addresses[0].rec.Evidence()) {
		return addresses[0]
	}
	if slices.Contains(addresses, last) {
		return last
	}
	if _, cause, _ := last.rec.Demotion(); last.rec.Strength(m.now, m.cfg.TTL) != role.Demoted || cause != role.CauseRefused {
		return addresses[0]
	}
	if r.until = until; until.IsZero() {
		r.until = m.now.Add(m.cfg.FirstWait)
	}
	if m.now.Before(r.until) {
		return nil
	}
	return addresses[0]
}
