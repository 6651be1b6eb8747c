package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/actors/shard/hold"
	"fencepost/internal/role"
)

// Role is what a host may be in the election.
type Role uint8

// The roles.
const (
	Auto    Role = iota // takes part
	Primary             // the only one that may be elected (where several are named, one of them), still checked
	Replica             // never elected, never raises the floor
	Any                 // no check at all: not in the election, unless no host is Auto or Primary: then the first one is elected
)

var roleNames = [...]string{"auto", "primary", "replica", "any"}

func (r Role) String() string {
	if int(r) < len(roleNames) {
		return roleNames[r]
	}
	return fmt.Sprintf("invalid(%d)", uint8(r))
}

// HostConfig is a host of the shard.
type HostConfig struct {
	Host role.Host
	Role Role
	Name string // as configured, for people; several hosts may have one name
}

func (h HostConfig) String() string { return fmt.Sprintf("%s %s", h.Host, h.Role) }

// host is a host of the list with what is known about it.
type host struct {
	HostConfig
	rec      role.Record
	answered bool               // or failed, since it was added and since the last FORGET
	gone     bool               // its address left DNS
	named    role.Observation   // its last answer with an identifier, see name; Asked zero: none
	foreign  bool               // its last answer was another cluster's
	outs     []role.Observation // the last ones that showed a promotion to the highest timeline, of each cluster

	refusedAt     time.Time   // when it last refused a connection because it is down, starting or stopping
	unansweredAt  time.Time   // when a probe or a connect last got no answer
	awaySince     time.Time   // the first of those refusals and failures since its last answer; zero: none
	writableSince time.Time   // the first of its writable answers without a restart or a demotion in between
	described     hold.Server // see Machine.server
	past
}

// past is what a host's record does not keep, and a standstill does not make void.
type past struct {
	flows      flows
	names      []string // all that the list has for it
	left       []departure
	readOnly   time.Time // since when it has been so by its own settings; zero: it is not
	standby    bool      // it has no timelines, and was in recovery when it last was not read-only …
	promoted   bool      // … or has been writable since
	overtaking overtaking

	hold.History
	sharedName bool // a name has led to it and to the primary at the same time
}

// out is when the host was last seen out of recovery on the highest timeline of a cluster, or, in recovery, going over to it; Asked
// zero: never.
func (h *host) out(id uint64) role.Observation {
	for _, o := range h.outs {
		if o.SystemID == id {
			return o
		}
	}
	return role.Observation{}
}

// maxOuts is of how many clusters that is kept: while the shard's is not known, an address may lead to several.
const maxOuts = 4

func (h *host) keepOut(o role.Observation) {
	i := slices.IndexFunc(h.outs, func(p role.Observation) bool { return p.SystemID == o.SystemID })
	switch {
	case i < 0:
		h.outs = append(h.outs[max(0, len(h.outs)-maxOuts+1):len(h.outs):len(h.outs)], o)
	case o.Timeline >= h.outs[i].Timeline:
		h.outs[i] = o
	}
}

// noteAway keeps since when this member has not got through to the host.
func (h *host) noteAway(at time.Time) {
	if h.awaySince.IsZero() {
		h.awaySince = at
	}
}

// votes reports whether the host can be elected by its role or at least raises the floor.
func (h *host) votes() bool { return h.Role == Auto || h.Role == Primary }

// electable reports whether the role of a host lets it be elected.
func (l hosts) electable(h *host) bool {
	if h.Role == Auto {
		return !slices.ContainsFunc(l, func(h *host) bool { return h.Role == Primary })
	}
	return h.Role == Primary
}

// hosts are those of the list, in its order.
type hosts []*host

// members are the hosts that have a say.
func (l hosts) members() (hosts []*host) {
	for _, h := range l {
		if h.Role != Any {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

func (m *Machine) find(name role.Host) *host { return find(m.hosts, name) }

func find(hosts []*host, name role.Host) *host {
	for _, h := range hosts {
		if h.Host == name {
			return h
		}
	}
	return nil
}

// replace takes a new list of hosts in. Hosts that stay keep what is known about them. An address that is there twice,
// under two names, is one host: a replica if it is one under either.
func (m *Machine) replace(list []HostConfig) {
	var hosts, added []*host
	if m.elected != nil {
		defer m.elected.rename(m.now, m.elected.names)
	}
	for _, c := range list {
		if twin := find(hosts, c.Host); twin != nil {
			twin.names = append(twin.names, c.Name)
			if c.Role == Replica {
				twin.Role = Replica
			}
			continue
		}
		h := m.find(c.Host)
		if h == nil || h.Role == Any && c.Role != Any { // nobody had to ask it before
			h = &host{}
			added = append(added, h)
		}
		h.HostConfig, h.names = c, []string{c.Name}
		hosts = append(hosts, h)
	}
	m.hosts = hosts
	for _, h := range hosts {
		h.rejoin()
	}
	for _, h := range added {
		if h.Role != Any {
			m.wait(h)
		}
	}
	if m.elected != nil && !slices.Contains(hosts, m.elected) {
		m.elect(nil, fmt.Sprintf("%s is no longer a host of the shard, or its role has to be checked first", m.elected.Host))
	}
}

// wait lets the next election wait for a new host. A wait under way is not prolonged, or names that resolve to something
// else every time could put elections off for ever.
func (m *Machine) wait(h *host) {
	if !m.now.Before(m.waitUntil) {
		m.waitUntil = m.now.Add(m.cfg.FirstWait)
	}
	m.probe(h)
}
