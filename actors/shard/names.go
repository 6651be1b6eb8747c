package shard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// address gives the address that a host of the settings is; false if it is a name.
func address(addr string) (role.Host, bool) {
	if strings.HasPrefix(addr, "/") {
		return role.Host(addr), true
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return role.Host(addr), true // the settings refuse it; a monitor will say what is wrong with it
	}
	if _, err := netip.ParseAddr(host); err != nil {
		return role.Host(addr), false
	}
	hosts, err := monitor.Resolve(context.Background(), nil, addr) // of an address: asks nobody
	if err != nil {
		return role.Host(addr), true
	}
	return hosts[0], true
}

// named reports whether the addresses of a host of the settings are followed. A host that nobody checks is dialled by its
// name.
func named(s HostSetting) bool {
	_, fixed := address(s.Addr)
	return !fixed && s.Role != election.RoleAny
}

// standIn reports whether a host of the list is a name without an address.
func standIn(h election.HostConfig) bool {
	return string(h.Host) == h.Name && named(HostSetting{Addr: h.Name, Role: h.Role})
}

// hostList is the shard's hosts as the election has them.
type hostList []election.HostConfig

func (l hostList) has(h role.Host) bool {
	return slices.ContainsFunc(l, func(c election.HostConfig) bool { return c.Host == h })
}

// roleOf is a host's role; Auto for one that is not in the list.
func (l hostList) roleOf(h role.Host) election.HostRole {
	if i := slices.IndexFunc(l, func(c election.HostConfig) bool { return c.Host == h }); i >= 0 {
		return l[i].Role
	}
	return election.RoleAuto
}

// voters are the hosts that raise the floor, and the replicas, for the judge.
func (l hostList) voters() (e evidence.Hosts) {
	for _, h := range l {
		switch h.Role {
		case election.RoleAuto, election.RolePrimary:
			e.List = append(e.List, h.Host)
		case election.RoleReplica:
			e.Replicas = append(e.Replicas, h.Host)
		case election.RoleAny:
		}
	}
	return e
}

func (l hostList) String() string {
	names := make([]string, len(l))
	for i, c := range l {
		names[i] = c.String()
	}
	return strings.Join(names, ", ")
}

// addresses are what the names of the settings stand for.
type addresses struct {
	resolved map[string][]role.Host
	gone     map[role.Host]string // the elected host's address that its name, the value, does not have any more
	errs     map[string]error     // of the names that do not resolve

	apart     map[string]bool     // names that are dialled as such (hostaliases.go)
	instances map[string][]string // of each cluster endpoint (aurorainstances.go)
}

func newAddresses() addresses {
	return addresses{map[string][]role.Host{}, map[role.Host]string{}, map[string]error{}, map[string]bool{}, map[string][]string{}}
}

// hosts are the hosts of the settings. A name stands for itself as long as it has no address. The elected host's address
// that a name has lost stays behind the others.
func (n *addresses) hosts(settings []HostSetting) hostList {
	var list hostList
	for _, s := range settings {
		add := func(h role.Host) {
			list = append(list, election.HostConfig{Host: h, Role: s.Role, Name: s.Addr})
		}
		if !named(s) {
			h, _ := address(s.Addr)
			add(h)
			continue
		}
		if n.apart[s.Addr] {
			add(role.Host(s.Addr))
			continue
		}
		addrs := n.resolved[s.Addr]
		if len(addrs) == 0 {
			add(role.Host(s.Addr))
		}
		for _, h := range addrs {
			add(h)
		}
		for h, name := range n.gone { // one at most: the elected one
			if name == s.Addr {
				add(h)
			}
		}
	}
	return list
}

// keeping is hosts, and behind them the addresses of the old list while a name has had no look yet: it may be their new spelling.
func (n *addresses) keeping(old hostList, settings []HostSetting) hostList {
	list := n.hosts(settings)
	if slices.ContainsFunc(settings, func(s HostSetting) bool { return named(s) && n.resolved[s.Addr] == nil && n.errs[s.Addr] == nil }) {
		for _, h := range old {
			if h.Role != election.RoleAny && !standIn(h) && !list.has(h.Host) {
				list = append(list, h)
			}
		}
	}
	return list
}

// names are those of the settings. What is known of others is dropped.
func (n *addresses) names(settings []HostSetting) (names []string) {
	for _, s := range settings {
		if named(s) && !slices.Contains(names, s.Addr) {
			names = append(names, s.Addr)
		}
	}
	keepOnly(n.resolved, names)
	for h, name := range n.gone {
		if !slices.Contains(names, name) {
			delete(n.gone, h)
		}
	}
	keepOnly(n.errs, names)
	keepOnly(n.apart, names)
	keepOnly(n.instances, names)
	return names
}

func keepOnly[V any](known map[string]V, names []string) {
	maps.DeleteFunc(known, func(name string, _ V) bool { return !slices.Contains(names, name) })
}

// hosts are those of the settings, and those that were found through them.
func (m *memory) hosts() []HostSetting { return m.addresses.hostsWithAuroraInstances(&m.settings) }

// resolve records the addresses of a name, and returns what the election has to know of them.
func (n *addresses) resolve(settings []HostSetting, m *monitor.Resolved, elected role.Host) (events []election.Event) {
	delete(n.errs, m.Name)
	before := n.resolved[m.Name]
	n.resolved[m.Name] = m.Hosts
	if slices.Contains(before, elected) && !n.hosts(settings).has(elected) {
		n.gone[elected] = m.Name
		events = append(events, election.AddressGone{Host: elected})
	}
	for _, h := range m.Hosts {
		if _, was := n.gone[h]; was {
			delete(n.gone, h)
			events = append(events, election.AddressBack{Host: h})
		}
	}
	return events
}

// dropGone forgets an address that its name has lost, once it is not the elected host's any more; false: there was none.
func (n *addresses) dropGone(elected role.Host) bool {
	had := len(n.gone) > 0
	for h := range n.gone {
		if h != elected {
			delete(n.gone, h)
		}
	}
	return had
}

// watchNames sends the names of the settings to the actor that follows them.
func (a *decider) watchNames() {
	names := a.mem.addresses.names(a.mem.hosts())
	w := &a.monitors
	if w.names == nil && len(names) > 0 {
		w.hurried = nil
		w.names = a.ctx.SpawnPrefix(monitor.NamesProps(monitor.NamesConfig{Resolver: a.cfg.Resolver, Log: a.log}), "names-")
	}
	if w.names != nil {
		a.ctx.Send(w.names, &monitor.Watch{Names: names})
	}
}

// hurryNamesFor is how long after the shard's last use the primary's names are still looked up every second. It is long enough to cover the
// next write of an application that writes seldom.
const hurryNamesFor = time.Minute

// hurryPrimaryNames has the names of the primary looked up every second while the shard is in use. Each write that goes to the old address
// of a name may be lost. Without a primary, the names of the last one stay, because they may be on their way to its successor.
func (a *decider) hurryPrimaryNames(now time.Time) {
	w, elected := &a.monitors, a.election.View().Elected
	isInUse := now.Sub(a.rest.lastUsedAt) < hurryNamesFor
	if w.names == nil || isInUse && elected == "" {
		return
	}
	var names []string
	for _, h := range a.list {
		if isInUse && h.Host == elected {
			names = append(names, h.Name)
		}
	}
	if !slices.Equal(names, w.hurried) {
		w.hurried = names
		a.ctx.Send(w.names, &monitor.Hurry{Names: names})
	}
}

// resolved: a name has addresses, or others than before.
func (a *decider) resolved(now time.Time, m *monitor.Resolved) {
	settings := a.mem.hosts()
	if !slices.ContainsFunc(settings, func(s HostSetting) bool { return s.Addr == m.Name && named(s) }) {
		return
	}
	for _, e := range a.mem.addresses.resolve(settings, m, a.election.View().Elected) {
		a.elect(now, now, e)
	}
	a.replaceHosts(now, m.Name+" resolves to different addresses")
	a.namesakes.startDueChecks(a, now)
	a.stale = true
}

// unresolved: a name has no answer. One that had one keeps its addresses.
func (a *decider) unresolved(now time.Time, m *monitor.Unresolved) {
	a.mem.addresses.errs[m.Name] = m.Err
	a.replaceHosts(now, m.Name+" does not resolve")
	a.stale = true
	if a.list.has(role.Host(m.Name)) {
		why := "its name does not resolve"
		if m.Slow {
			why = "its name was not resolved in time"
		}
		failure, isOfDNS := errors.AsType[*net.DNSError](m.Err)
		a.elect(now, now, election.Failed{Host: role.Host(m.Name), Why: why, At: now, HasNoAddress: isOfDNS && failure.IsNotFound})
	}
}

// replaceHosts gives the election the list of hosts, if it is another one, and each host its monitor.
func (a *decider) replaceHosts(now time.Time, why string) {
	list := a.mem.addresses.keeping(a.list, a.mem.hosts())
	if slices.Equal(list, a.list) {
		return
	}
	a.list, a.stale = list, true
	a.cfg.Shard.setNames(list)
	a.judge(now, list.voters())
	a.logTransition(now, zerolog.InfoLevel, "hosts", "", fmt.Sprintf("%s: %s", why, list))
	a.reconcileMonitors(now)
	a.vacateRemovedSeat(list)
	a.elect(now, now, election.Hosts{List: list})
	maps.DeleteFunc(a.mem.peers.published, func(h role.Host, _ published) bool { return !list.has(h) })
}
