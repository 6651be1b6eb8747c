package election

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// stickyAddress keeps a server with several addresses, such as a name's IPv4 and IPv6 addresses, elected at the same address. Electing
// another address would end all work on the first. A server that briefly refuses connections refuses them at all its addresses, and any
// address may be the first to answer again.
type stickyAddress struct {
	lastElected role.Observation // the evidence of the host elected last
	waitUntil   time.Time        // until then no other address is elected; zero if there is no such wait
}

// choose picks the address to elect among the electable addresses of one server. It returns nil if there is none. It also returns nil for
// up to FirstWait while the address that was elected last refuses connections.
func (r *stickyAddress) choose(m *Machine, addresses []*host) *host {
	until := r.waitUntil
	r.waitUntil = time.Time{}
	if len(addresses) == 0 {
		return nil
	}
	last := m.findHost(r.lastElected.Host)
	if last == nil || !r.lastElected.SameServer(addresses[0].rec.Evidence()) {
		return addresses[0]
	}
	if slices.Contains(addresses, last) {
		return last
	}
	if _, cause, _ := last.rec.Demotion(); last.rec.Strength(m.now, m.cfg.TTL) != role.Demoted || cause != role.CauseRefused {
		return addresses[0]
	}
	r.waitUntil = until
	if until.IsZero() {
		r.waitUntil = m.now.Add(m.cfg.FirstWait)
	}
	if m.now.Before(r.waitUntil) {
		return nil
	}
	return addresses[0]
}

// LeadsToPrimary reports whether an address leads to the elected server, by this member's last answer there or by another member's.
func (m *Machine) LeadsToPrimary(address role.Host) bool {
	if m.elected == nil {
		return false
	}
	primary := m.elected.rec.Evidence()
	if h := m.findHost(address); h != nil && h.lastIdentified.SameServer(primary) {
		return true
	}
	return m.seats.fleet.Host == address && m.isFleetPrimary(primary)
}
