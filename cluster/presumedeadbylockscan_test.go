package cluster

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster/membership"
)

// seesMarks has the member's shard answer with the marks of the members that still run. It returns a count of the looks.
func (p *proxy) seesMarks(running ...*proxy) (looks *atomic.Int64) {
	looks = new(atomic.Int64)
	look := membership.LockScan{Shard: "main", IsOfEstablishedPrimary: true}
	for _, m := range running {
		look.LockKeys = append(look.LockKeys, membership.LivenessLockKey(m.cfg.Boot))
	}
	p.shard.does(func(ctx actor.Context) {
		if _, isAsked := ctx.Message().(*LookForMarks); isAsked {
			looks.Add(1)
			look.At = time.Now()
			p.send(&MarksSeen{look})
		}
	})
	return looks
}

// calls counts what is sent to an address within a minute.
func (n *memnet) calls(addr netip.AddrPort) int64 {
	var count atomic.Int64
	n.mu.Lock()
	n.tapStreams = func(to netip.AddrPort, _ []byte) {
		if to == addr {
			count.Add(1)
		}
	}
	n.tap = func(_, to netip.AddrPort, b []byte) { n.tapStreams(to, b) }
	n.mu.Unlock()
	time.Sleep(time.Minute)
	return count.Load()
}

func otherFleetAt(t *testing.T, n *memnet, like *proxy, i int) *proxy {
	return memFleetMember(t, n, like, i, func(c *Config) { c.Name, c.Bind, c.Join, c.Size = "other", memAddr(i), nil, 1 })
}

func TestMarksAreListedOnlyForAnHourAfterACrash(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, n *memnet, proxies []*proxy) {
		looks := proxies[0].seesMarks(proxies[0])
		proxies[1].close()
		time.Sleep(time.Minute)
		if looks.Load() > 0 {
			t.Error("the marks were listed after a goodbye")
		}
		n.crash(proxies[2].cfg.Bind)
		proxies[0].misses(1)
		proxies[0].misses(0)
		time.Sleep(membership.EntryTTL + time.Minute)
		looks.Store(0)
		time.Sleep(time.Minute)
		if looks.Load() > 0 {
			t.Error("the marks are still listed")
		}
	})
}

func TestOnlyAnOperatorOverrulesAMark(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, n *memnet, proxies []*proxy) {
		proxies[0].seesMarks(proxies...)
		n.split(addrs(proxies[:2]), addrs(proxies[2:]))
		time.Sleep(membership.EntryTTL + time.Minute)
		proxies[0].misses(1)
		proxies[1].send(&Dismiss{Member: "m2"})
		time.Sleep(time.Minute)
		proxies[0].misses(0)
	})
}

func TestNewcomerWritesOffAMemberThatItNeverMet(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, n *memnet, proxies []*proxy) {
		n.crash(proxies[2].cfg.Bind)
		proxies[0].misses(1)
		time.Sleep(time.Minute)
		late := newcomer(t, n, proxies[1])
		defer late.close()
		late.seesMarks(proxies[0], proxies[1], late)
		proxies[0].misses(0)
	})
}

func TestWrittenOffMemberIsNotCalled(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, n *memnet, proxies []*proxy) {
		proxies[0].seesMarks(proxies[:2]...)
		n.crash(proxies[2].cfg.Bind)
		proxies[2].close()
		time.Sleep(time.Minute)
		other := otherFleetAt(t, n, proxies[2], 2)
		defer other.close()
		proxies[0].saw("10.0.0.1:5432", 0, 1)
		if calls := n.calls(memAddr(2)); calls > 0 || len(other.describe().Problems) > 0 {
			t.Errorf("%d calls, and these problems: %v", calls, other.describe().Problems)
		}
	})
}

// The addresses are those of a state file. One member finds its fleet, and the other one stays alone.
func TestFormerAddressesAreNotCalledForEver(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, n *memnet, proxies []*proxy) {
		other := otherFleetAt(t, n, proxies[0], 20)
		defer other.close()
		alone := memFleetMember(t, n, proxies[0], 21, func(c *Config) { c.Bind, c.Join = memAddr(21), nil })
		defer alone.close()
		for _, p := range []*proxy{proxies[1], alone} {
			p.send(&Subscribe{Shard: "main", To: p.shard.pid, Members: []netip.AddrPort{memAddr(20)}})
		}
		time.Sleep(2 * time.Minute)
		for _, p := range []*proxy{other, proxies[1], alone} {
			if obstacles := p.describe().Obstacles; len(obstacles) > 0 {
				t.Errorf("%s of %s reports %v", p.cfg.Member, p.cfg.Name, obstacles)
			}
		}
	})
}
