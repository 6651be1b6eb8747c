package election

import (
	"fmt"
	"strings"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// identify learns the shard's system identifier, if it is in neither the settings nor a state file: from the agreement of all
// hosts that have answered. While they disagree there is none, and so no primary: nobody here can know which of them are
// strangers, and what a stranger acknowledges is lost.
//
// It takes two servers, the only host of the shard, or a writable one. That one gets writes at once, so its word is final, too: a
// host that says otherwise later is refused. Several that do stop the writes (detectwrongcluster.go).
func (m *Machine) identify() {
	if m.record.SystemID != 0 || m.Waiting() {
		return
	}
	id, servers, dissent := m.hosts.told()
	if dissent != m.dissent && dissent != "" {
		m.emit(Disagreement{dissent})
		m.reason("the hosts belong to different clusters: %s", dissent)
	}
	m.dissent = dissent
	switch writer := m.witness(); {
	case id == 0:
	case servers > 1:
		m.setIdentifier(id, "learnt from the hosts, which agree")
	case len(m.hosts.roleChecked()) == 1:
		m.standing.markUnconfirmed(m.hosts)
		m.setIdentifier(id, "learnt from the hosts, which agree")
	case writer != nil:
		m.standing.markUnconfirmed(m.hosts)
		m.setIdentifier(id, fmt.Sprintf("learnt from %s, which is writable", writer.Host))
	}
}

func (m *Machine) setIdentifier(id uint64, how string) {
	m.record.SystemID, m.dissent = id, ""
	m.reason("system identifier %d %s", id, how)
}

// configure takes the settings in. Another identifier than the shard's is as good as FORGET.
func (m *Machine) configure(cfg Config) {
	m.cfg = cfg
	switch id := cfg.SystemID; {
	case id == 0, id == m.record.SystemID:
	case m.record.SystemID != 0:
		m.record.ClusterState = shardstate.ClusterState{SystemID: id}
		m.resetEvidence(fmt.Sprintf("the system identifier was set to %d", id))
	default:
		m.setIdentifier(id, "was set")
		for _, h := range m.hosts.roleChecked() {
			if last := h.rec.Last(); last.SystemID != 0 && last.SystemID != id {
				m.on(h.Host, "", func(h *host) { m.refuseForeign(h, last) })
			}
		}
	}
}

// Named appends each host's last answer with a system identifier to list.
func (m *Machine) Named(list []role.Observation) []role.Observation {
	for _, h := range m.hosts {
		if h.lastIdentified.SystemID != 0 {
			list = append(list, h.lastIdentified)
		}
	}
	return list
}

// keepNamed restores what Named gave. It is evidence of the hosts' cluster, and of nothing else.
func (l shardHosts) keepNamed(answers []role.Observation) {
	for _, o := range answers {
		if h := findHost(l, o.Host); h != nil && o.Asked.After(h.lastIdentified.Asked) {
			h.lastIdentified = o
		}
	}
}

// told is the identifier that the hosts have told, and how many servers have: two addresses of one server are one. dissent
// names two hosts that disagree. An answer counts until the host gives another one: that a host is silent for a moment does
// not make a stranger of all others the primary.
func (l shardHosts) told() (id uint64, servers int, dissent string) {
	var first role.Observation
	var parts []string
	for _, h := range l.roleChecked() {
		last := h.lastIdentified
		switch {
		case last.SystemID == 0:
			continue
		case first.SystemID == 0:
			first, servers = last, 1
		case last.SystemID != first.SystemID:
		case !last.SameServer(first):
			servers++
		}
		if len(parts) == 0 || last.SystemID != first.SystemID && len(parts) == 1 {
			parts = append(parts, fmt.Sprintf("%s has system identifier %d", h.Host, last.SystemID))
		}
	}
	if len(parts) > 1 {
		return 0, servers, strings.Join(parts, ", ")
	}
	return first.SystemID, servers, ""
}

// witness is a host that is writable as far as anybody knows.
func (m *Machine) witness() *host {
	for _, h := range m.hosts {
		if h.rec.Evidence().SystemID != 0 && h.canRaiseFloor() && h.rec.Electable(m.now, m.cfg.TTL) {
			return h
		}
	}
	return nil
}
