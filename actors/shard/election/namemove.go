package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// nameMove is the move of the primary's DNS name to another server that takes writes too, where timelines cannot order the two. DNS caches
// may alternate between both for a while, and writes to the server that the name leaves in the end would be lost. So no server is elected
// until the name has stayed with one of them for dnsMoveSettleTime. The zero value means that no name is moving.
type nameMove struct {
	name      string
	target    role.Observation // the writable server to which the name led last
	timeline  uint32           // of the primary that the name has left
	settlesAt time.Time
}

// NameIsMoving reports whether writes wait for the primary's name to settle. Sessions must then leave the last primary.
func (m *Machine) NameIsMoving() bool {
	move := &m.lineage.move
	return m.now.Before(move.settlesAt) && m.effectiveFloor() <= move.timeline
}

// whyNameMustSettle returns the objection to a host while the primary's name is moving, and otherwise "".
func (m *Machine) whyNameMustSettle(h *host) string {
	if !m.NameIsMoving() || m.sources.names(h) {
		return ""
	}
	return fmt.Sprintf("the name %s has moved between two writable servers, and must first stay with one for %v", m.lineage.move.name, dnsMoveSettleTime)
}

// trackNameMove begins the wait when the primary's name proves to lead to another server, and begins it anew each time that the name goes
// over to another writable server.
func (m *Machine) trackNameMove() {
	if m.elected != nil {
		m.beginNameMove()
		return
	}
	if !m.NameIsMoving() {
		return
	}
	move := &m.lineage.move
	if old := m.findHost(m.lineage.host); old != nil && !old.hasName(move.name) {
		old.addFormerName(m.now, move.name) // The name may have come back to it in between.
	}
	var writers []role.Observation
	for _, h := range m.hosts {
		if h.hasName(move.name) && !h.leftDNS && h.answersAsWritable(m.now, m.cfg.TTL) {
			writers = append(writers, h.rec.Last())
		}
	}
	if len(writers) > 0 && !slices.ContainsFunc(writers, move.target.SameServer) {
		move.target = writers[0]
		move.settlesAt = m.now.Add(dnsMoveSettleTime)
	}
}

func (m *Machine) beginNameMove() {
	old := m.elected
	for _, left := range old.formerNames {
		heir := m.hosts.writerThatTookName(m.now, m.cfg.TTL, old, left)
		if heir != nil && !heir.sharedNameWithPrimary && isProvenRival(heir, old) {
			m.lineage.move = nameMove{left.name, heir.rec.Last(), old.rec.Evidence().Timeline, left.at.Add(dnsMoveSettleTime)}
			return
		}
	}
}

// isProvenRival reports whether a host is certainly another server than the primary, and whether both run. The new address of a load
// balancer is no rival, and neither is the primary itself after a restart, nor the successor of a primary that has died.
func isProvenRival(h, primary *host) bool {
	o, own := h.rec.Last(), primary.rec.Evidence()
	if o.Started.IsZero() || own.Started.IsZero() {
		return false
	}
	return h.isForeign || own.Asked.After(h.writableSince) && o.Asked.After(primary.writableSince)
}
