package shard

import (
	"context"
	"maps"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/actors/strategy"
	"fencepost/internal/guard"
	"fencepost/internal/role"
)

// Two names at one address are one host, unless a proxy there routes by the TLS server name. So the servers are asked. A name that
// leads elsewhere is a host of its own from then on, which is dialled by that name; the address stays the other one's.

// compareEvery is the pause between comparisons of which one side has failed.
const compareEvery = 5 * time.Second

// namesake is a host of the settings, by its name, that has an address in common with another one.
type namesake struct{ name, other string }

// namesakes runs the comparisons of one incarnation of the shard's actor.
type namesakes struct {
	begun   map[namesake]time.Time // the last one of each; zero: it gave a sure answer
	running map[namesake]bool      // Each login of a comparison may need server_connect_timeout.
	life    context.Context
	end     context.CancelFunc // nil: none was begun
}

// shared finds the names that have an address in common with a host that comes first, or that is given as that address.
func (n *addresses) shared(settings []HostSetting) map[namesake]role.Host {
	owners, found := map[role.Host]string{}, map[namesake]role.Host{}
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
				found[namesake{s.Addr, owners[h]}] = h
			}
		}
	}
	return found
}

// compare begins the comparisons that are due, each on a goroutine that ends with it or with the actor.
func (c *namesakes) compare(a *decider, now time.Time) {
	set := &a.mem.settings
	if !set.namesMatter() {
		return
	}
	pairs := a.mem.addresses.shared(set.Hosts)
	maps.DeleteFunc(c.begun, func(pair namesake, _ time.Time) bool { return pairs[pair] == "" })
	for pair, h := range pairs {
		last, known := c.begun[pair]
		isDue := !known || !last.IsZero() && now.Sub(last) >= compareEvery
		if !isDue || c.running[pair] {
			continue
		}
		if c.end == nil {
			c.begun = map[namesake]time.Time{}
			c.running = map[namesake]bool{}
			c.life, c.end = context.WithCancel(context.Background())
		}
		c.begun[pair] = now
		c.running[pair] = true
		first := a.monitors.config(election.HostConfig{Host: h, Name: pair.other}, set.login())
		second := a.monitors.config(election.HostConfig{Host: h, Name: pair.name}, set.login())
		root, self, life := a.ctx.ActorSystem().Root, a.ctx.Self(), c.life
		guard.Go(strategy.Owner(a.ctx), func() {
			apart, sure := monitor.Compare(life, first, second)
			root.Send(self, compared{pair, apart, sure})
		})
	}
}

// compared takes a result in. Only a sure one brings a name back to its addresses.
func (c *namesakes) compared(a *decider, now time.Time, m compared) {
	delete(c.running, m.namesake)
	if _, wanted := c.begun[m.namesake]; !wanted {
		return
	}
	if m.sure {
		c.begun[m.namesake] = time.Time{}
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

func (c *namesakes) stop() {
	if c.end != nil {
		c.end()
	}
}

// namesMatter reports whether servers may be told the name by which they were called: TLS is not disabled.
func (s *Settings) namesMatter() bool { return s.TLS.Config() != nil || len(s.TLS.Hosts()) > 0 }

// first is the list with each host once, under its first name.
func (l hostList) first() (hosts hostList) {
	for _, c := range l {
		if !hosts.has(c.Host) {
			hosts = append(hosts, c)
		}
	}
	return hosts
}
