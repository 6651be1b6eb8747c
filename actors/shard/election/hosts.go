package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/actors/shard/promotionhold"
	"fencepost/internal/role"
)

// HostRole is a host's configured role, which decides its part in the election.
type HostRole uint8

// The roles.
const (
	RoleAuto    HostRole = iota // takes part in the election
	RolePrimary                 // if a host has this role, only such hosts may be elected; they are still checked
	RoleReplica                 // never elected, never raises the floor
	RoleAny                     // its role is never checked; the first is elected only if no host has RoleAuto or RolePrimary
)

var roleNames = [...]string{"auto", "primary", "replica", "any"}

func (r HostRole) String() string {
	if int(r) < len(roleNames) {
		return roleNames[r]
	}
	return fmt.Sprintf("invalid(%d)", uint8(r))
}

// HostConfig is a host of the shard.
type HostConfig struct {
	Host role.Host
	Role HostRole
	Name string // as configured, for people; several hosts may have one name
}

func (h HostConfig) String() string { return fmt.Sprintf("%s %s", h.Host, h.Role) }

// host is one of the shard's hosts, with what the election knows about it.
type host struct {
	HostConfig
	rec            role.Record
	wasProbed      bool               // a probe has finished or failed since the host was added and since the last Machine.askAnew
	isPortClosed   bool               // its last attempt to connect was refused without a word from a server
	rejectsMonitor bool               // see promotionhold.Server.RejectsMonitor
	leftDNS        bool               // its address has disappeared from DNS
	lastIdentified role.Observation   // its last answer with a system identifier; Asked is zero if there was none
	isForeign      bool               // its last answer with a system identifier came from another cluster
	promotions     []role.Observation // for each cluster, the last observation of a promotion to the highest timeline

	refusedAt        time.Time            // when it last refused a connection because it is down, starting or stopping
	unansweredAt     time.Time            // when a probe or a connect was last late, or failed other than by a refusal
	unreachableSince time.Time            // the first refusal, failure or late probe since lastIdentified, or zero
	writableSince    time.Time            // the first of its writable answers without a restart or a demotion in between
	holdServer       promotionhold.Server // see Machine.holdServer
	durableHostState
}

// durableHostState is what the election knows about a host in addition to its role.Record. It stays valid after a standstill (a period in
// which this process did not run) and, except for the field overtaking, after a FORGET.
type durableHostState struct {
	flows         flows
	names         []string // all names under which the host is configured
	formerNames   []formerName
	readOnlySince time.Time // since when the server's own settings have made it read-only, or zero
	wasStandby    bool      // it has no timelines, and its last answer other than read-only was in recovery
	wasPromoted   bool      // it has answered as writable after wasStandby was set
	overtaking    rivalPromotion
	hasNoAddress  bool // see Failed.HasNoAddress

	promotionhold.HostHistory
	sharedNameWithPrimary bool // one name has resolved to this host and to the primary at the same time
	ledToPrimary          bool // the address led to the primary when there last was one
}

// lastPromotion returns the last observation of the host on its highest timeline in the cluster with the system identifier id. The
// observation shows the host either out of recovery, or as a standby that is switching to that timeline. Asked is zero if there is none.
func (h *host) lastPromotion(id uint64) role.Observation {
	for _, o := range h.promotions {
		if o.SystemID == id {
			return o
		}
	}
	return role.Observation{}
}

// maxPromotionsPerHost is the number of clusters for which a host keeps its last promotion. While the shard's cluster is not known, one
// address may lead to several clusters.
const maxPromotionsPerHost = 4

func (h *host) recordPromotion(o role.Observation) {
	i := slices.IndexFunc(h.promotions, func(p role.Observation) bool { return p.SystemID == o.SystemID })
	switch {
	case i < 0:
		h.promotions = append(h.promotions[max(0, len(h.promotions)-maxPromotionsPerHost+1):len(h.promotions):len(h.promotions)], o)
	case o.Timeline >= h.promotions[i].Timeline:
		h.promotions[i] = o
	}
}

// markUnreachable records when this member first failed to reach the host. It keeps an earlier time.
func (h *host) markUnreachable(at time.Time) {
	if h.unreachableSince.IsZero() {
		h.unreachableSince = at
	}
}

// canRaiseFloor reports whether the host's role lets its observations raise the floor. Such a host need not be eligible for election.
func (h *host) canRaiseFloor() bool { return h.Role == RoleAuto || h.Role == RolePrimary }

// roleAllowsElection reports whether the role of a host lets it be elected.
func (l shardHosts) roleAllowsElection(h *host) bool {
	if h.Role == RoleAuto {
		return !slices.ContainsFunc(l, func(h *host) bool { return h.Role == RolePrimary })
	}
	return h.Role == RolePrimary
}

// shardHosts are the shard's hosts, in the configured order.
type shardHosts []*host

// roleChecked returns the hosts that take part in the election's checks, which are all but those with RoleAny.
func (l shardHosts) roleChecked() (hosts []*host) {
	for _, h := range l {
		if h.Role != RoleAny {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

func (m *Machine) findHost(name role.Host) *host { return findHost(m.hosts, name) }

func findHost(hosts []*host, name role.Host) *host {
	for _, h := range hosts {
		if h.Host == name {
			return h
		}
	}
	return nil
}

// replaceHosts applies a new list of hosts. Hosts that stay keep what is known about them. An address that is listed twice, under two
// names, is one host. That host is a replica if either entry says so.
func (m *Machine) replaceHosts(list []HostConfig) {
	var hosts, added []*host
	if m.elected != nil {
		defer m.elected.recordLostNames(m.now, m.elected.names)
	}
	for _, c := range list {
		if twin := findHost(hosts, c.Host); twin != nil {
			twin.names = append(twin.names, c.Name)
			if c.Role == RoleReplica {
				twin.Role = RoleReplica
			}
			continue
		}
		h := m.findHost(c.Host)
		if h == nil || h.Role == RoleAny && c.Role != RoleAny { // A host with RoleAny never had to be probed, so it counts as new.
			h = &host{}
			added = append(added, h)
		}
		h.HostConfig = c
		h.names = []string{c.Name}
		hosts = append(hosts, h)
	}
	m.hosts = hosts
	for _, h := range hosts {
		h.dropRegainedNames()
	}
	for _, h := range added {
		if h.Role != RoleAny {
			m.awaitNewHost(h)
		}
	}
	if m.elected != nil && !slices.Contains(hosts, m.elected) {
		m.elect(nil, fmt.Sprintf("%s is no longer a host of the shard, or its role has to be checked first", m.elected.Host))
	}
}

// awaitNewHost makes the next election wait for a new host's first probe. A wait that is under way is not prolonged. Otherwise names that
// resolve to a different address every time could put elections off for ever.
func (m *Machine) awaitNewHost(h *host) {
	if !m.now.Before(m.waitUntil) {
		m.waitUntil = m.now.Add(m.cfg.FirstWait)
	}
	m.probe(h)
}
