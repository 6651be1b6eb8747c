package shard

import (
	"context"
	"maps"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/internal/guard"
	"fencepost/internal/role"
	"fencepost/internal/supervision"
)

// Two host names that resolve to one address are one host, unless a proxy there routes by the TLS server name. To find that out, the shard
// logs in under both names and compares the servers. A name that leads to another server becomes a host of its own, which is dialled by
// that name. The address stays with the other name.

// aliasCheckRetryInterval is the pause before the servers behind an aliasPair are compared again, if a login has failed in the last
// comparison.
const aliasCheckRetryInterval = 5 * time.Second

// aliasPair holds the names of two hosts of the settings that have an address in common.
type aliasPair struct{ name, other string }

// aliasChecker finds out whether the names of each aliasPair lead to the same server. It belongs to one incarnation of the shard's actor.
type aliasChecker struct {
	lastStarted map[aliasPair]time.Time // the start of each pair's last comparison; zero if it was conclusive
	running     map[aliasPair]bool      // pairs whose comparison is under way, which may outlast aliasCheckRetryInterval
	ctx         context.Context
	cancel      context.CancelFunc // nil until the first comparison
}

// findAliasPairs finds the configured host names that resolve to an address of another configured host. It maps each such pair to the
// shared address. The other host of a pair is the one that is configured by that address itself, or else the first host that resolves to
// it.
func (n *addresses) findAliasPairs(settings []HostSetting) map[aliasPair]role.Host {
	owners, found := map[role.Host]string{}, map[aliasPair]role.Host{}
	for _, s := range settings {
		if h, fixed := address(s.Addr); fixed {
			owners[h] = s.Addr
		}
	}
	for _, s := range settings {
		for _, h := range n.resolved[s.Addr] {
			if owners[h] == "" {
				owners[h] = s.Addr
			} else if owners[h] != s.Addr {
				found[aliasPair{s.Addr, owners[h]}] = h
			}
		}
	}
	return found
}

// startDueChecks starts the comparisons that are due. Each runs on a goroutine that ends with the comparison or with the actor.
func (c *aliasChecker) startDueChecks(a *decider, now time.Time) {
	set := &a.mem.settings
	if !set.maySendTLSServerName() {
		return
	}
	pairs := a.mem.addresses.findAliasPairs(set.Hosts)
	maps.DeleteFunc(c.lastStarted, func(pair aliasPair, _ time.Time) bool { return pairs[pair] == "" })
	for pair, h := range pairs {
		last, known := c.lastStarted[pair]
		isDue := !known || !last.IsZero() && now.Sub(last) >= aliasCheckRetryInterval
		if !isDue || c.running[pair] {
			continue
		}
		if c.cancel == nil {
			c.lastStarted = map[aliasPair]time.Time{}
			c.running = map[aliasPair]bool{}
			c.ctx, c.cancel = context.WithCancel(context.Background())
		}
		c.lastStarted[pair] = now
		c.running[pair] = true
		first := a.monitors.config(election.HostConfig{Host: h, Name: pair.other}, set.login())
		second := a.monitors.config(election.HostConfig{Host: h, Name: pair.name}, set.login())
		root, self, life := a.ctx.ActorSystem().Root, a.ctx.Self(), c.ctx
		guard.Go(supervision.PanicForwarder(a.ctx), func() {
			apart, sure := monitor.CompareServers(life, first, second)
			root.Send(self, compared{pair, apart, sure})
		})
	}
}

// handleResult applies the result of comparing the servers behind two names with a common address. If they differ, m.name becomes a host of
// its own, which is dialled by name. It becomes a mere alias for its addresses again only if a comparison shows for certain that the
// servers are the same.
func (c *aliasChecker) handleResult(a *decider, now time.Time, m compared) {
	delete(c.running, m.aliasPair)
	if _, wanted := c.lastStarted[m.aliasPair]; !wanted {
		return
	}
	if m.sure {
		c.lastStarted[m.aliasPair] = time.Time{}
	}
	switch apart := a.mem.addresses.apart; {
	case m.apart:
		apart[m.name] = true
		a.replaceHosts(now, m.name+" leads to another server than "+m.other+" at the same address")
	case m.sure:
		delete(apart, m.name)
		a.replaceHosts(now, m.name+" leads to the same server as "+m.other)
	}
}

func (c *aliasChecker) stop() {
	if c.cancel != nil {
		c.cancel()
	}
}

// maySendTLSServerName reports whether a login may send the host's name as the TLS server name, which is the case unless TLS is disabled.
func (s *Settings) maySendTLSServerName() bool {
	return s.TLS.Config() != nil || len(s.TLS.Hosts()) > 0
}

// uniqueHosts returns the list without repeated hosts. A host that is listed under several names keeps its first entry.
func (l hostList) uniqueHosts() (hosts hostList) {
	for _, c := range l {
		if !hosts.has(c.Host) {
			hosts = append(hosts, c)
		}
	}
	return hosts
}
