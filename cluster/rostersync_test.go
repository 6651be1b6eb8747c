package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster/evidence"
	"fencepost/cluster/fleetorders"
	"fencepost/cluster/membership"
	"fencepost/internal/config"
)

// threeMembers runs a test with members that fence themselves when they are isolated.
func threeMembers(t *testing.T, size int, test func(*testing.T, *memnet, []*proxy)) {
	bubble(t, func(t *testing.T) {
		n := newMemnet(1)
		proxies := memFleet(t, n, 3, func(_ int, c *Config) { c.Size, c.Isolated = size, config.IsolatedFence })
		defer closeAll(proxies)
		eventually(t, 30*time.Second, "all see all", func() bool { return whole(proxies) })
		test(t, n, proxies)
	})
}

func (p *proxy) misses(want float64) {
	p.t.Helper()
	eventually(p.t, 30*time.Second, "the number of missing members is right", func() bool { return p.counter("fleet_missing_members", "") == want })
}

func (p *proxy) lastQuorum() (quorum int) {
	has(p.shard, func(m *Members) bool {
		quorum = m.Quorum
		return false
	})
	return quorum
}

func (p *proxy) isPaused() (is bool) {
	p.cfg.Orders.WithLock(func(b *fleetorders.Store) { is = len(b.ActiveOrders(time.Now(), fleetorders.Pause)) > 0 })
	return is
}

func newcomer(t *testing.T, n *memnet, like *proxy) *proxy {
	p := memFleetMember(t, n, like, 9, func(c *Config) { c.Member, c.PeerID, c.Bind, c.Orders = "new", 10, memAddr(9), nil })
	eventually(t, time.Second, "the newcomer is ready", func() bool { return has(p.shard, any1[*Ready]) })
	return p
}

func TestDismissedMemberReturns(t *testing.T) {
	threeMembers(t, 2, func(t *testing.T, n *memnet, proxies []*proxy) {
		n.split(addrs(proxies[:2]), addrs(proxies[2:]))
		proxies[0].misses(1)
		time.Sleep(time.Minute)
		late := newcomer(t, n, proxies[1])
		defer late.close()
		late.misses(1)
		late.send(&Dismiss{Member: "m2"})
		proxies[0].misses(0)
		n.split()
		time.Sleep(30 * time.Second)
		n.split(addrs(proxies[:2]), addrs(proxies[2:]))
		proxies[0].misses(1)
	})
}

func TestTheHourLiftsNoFence(t *testing.T) {
	threeMembers(t, 1, func(t *testing.T, n *memnet, proxies []*proxy) {
		n.split(addrs(proxies[:2]), addrs(proxies[2:]))
		time.Sleep(59 * time.Minute)
		proxies[0].misses(1)
		time.Sleep(2 * time.Minute)
		proxies[0].misses(0)
		if got := proxies[2].lastQuorum(); got != 2 {
			t.Errorf("the isolated member has a quorum of %d", got)
		}
	})
}

func TestReplacedMembersIsolateNobody(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, n *memnet, proxies []*proxy) {
		const crashes = 6
		for i := range crashes {
			crashed := proxies[1+i%2]
			n.crash(crashed.cfg.Bind)
			crashed.close()
			time.Sleep(time.Duration(i%3) * 15 * time.Second) // Some are replaced before anybody misses them.
			proxies[1+i%2] = memFleetMember(t, n, crashed, 10+i, func(c *Config) {
				c.Member = fmt.Sprint("new", i)
				c.PeerID = uint32(10 + i)
				c.Bind = memAddr(10 + i)
				c.Join = []string{memAddr(0).String()}
			})
			time.Sleep(time.Minute)
		}
		for _, p := range proxies {
			p.misses(crashes)
			if got := p.lastQuorum(); got != 2 {
				t.Errorf("%s has a quorum of %d", p.cfg.Member, got)
			}
		}
	})
}

func TestMinorityOfAGrownFleetIsIsolated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newMemnet(1)
		proxies := memFleet(t, n, 7, func(_ int, c *Config) { c.Size, c.Isolated = 2, config.IsolatedFence })
		defer closeAll(proxies)
		eventually(t, 30*time.Second, "all see all", func() bool { return whole(proxies) })
		n.split(addrs(proxies[:3]), addrs(proxies[3:]))
		time.Sleep(2 * time.Minute)
		if got := proxies[0].lastQuorum(); got != 4 {
			t.Errorf("three of seven members have a quorum of %d", got)
		}
	})
}

func TestFleetSizeCountsUntilTheRollIsLearnt(t *testing.T) {
	threeMembers(t, 4, func(t *testing.T, n *memnet, proxies []*proxy) {
		proxies[0].misses(1)
		proxies[1].send(&Dismiss{Member: "never started"})
		proxies[0].misses(0)
		closeAll(proxies[1:])
		time.Sleep(2 * time.Second)
		if got := proxies[0].lastQuorum(); got != 0 {
			t.Errorf("the last member has a quorum of %d", got)
		}
		proxies[1].cfg.Size = 50
		late := newcomer(t, n, proxies[1])
		defer late.close()
		late.misses(0)
	})
}

// The clients of a member go on writing while its fleet actor restarts.
func TestRestartingActorHasNotLeft(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, n *memnet, proxies []*proxy) {
		proxies[2].send(&received{}) // It panics.
		time.Sleep(50 * time.Millisecond)
		n.split(addrs(proxies[:2]), addrs(proxies[2:]))
		proxies[0].misses(1)
	})
}

func TestAnswersNameWhoWasNotAsked(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, _ *memnet, proxies []*proxy) {
		for _, p := range proxies[:2] {
			p.office.does(func(ctx actor.Context) { ctx.Send(p.pid, &OperationDone{ID: ctx.Message().(*Operation).ID}) })
		}
		proxies[2].office.does(func(ctx actor.Context) { ctx.Send(proxies[2].pid, &Close{}) })
		now := time.Now()
		hidden := rosterAndOrders{roster: membership.Snapshot{Entries: []membership.Entry{{Boot: evidence.Boot{77}, Name: "hidden", Addr: memAddr(77), UpdatedAt: now}}}}
		proxies[1].send(&received{evidence.AppendExtraPayload(append([]byte{evidenceMessage}, evidence.Header()...), hidden.encode(now)), now})
		reply := make(chan OperationResult, 1)
		proxies[0].send(&Operate{Verb: "any", Reply: reply})
		if answers := (<-reply).Answers; len(answers) != 2 {
			t.Errorf("the member that left meanwhile still counts: %+v", answers)
		}
		if proxies[0].row("hidden").Member == "" {
			t.Error("the asker has not learnt of the hidden member")
		}
		proxies[0].misses(1)
	})
}

func TestOrdersReachWhoWasAway(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, n *memnet, proxies []*proxy) {
		for _, p := range proxies {
			p.cfg.Orders.WithLock(func(b *fleetorders.Store) { b.AddOrRenew(time.Now(), fleetorders.Order{ID: "pause"}) })
		}
		late := newcomer(t, n, proxies[1])
		defer late.close()
		if !late.isPaused() {
			t.Error("the newcomer is ready and not paused")
		}
		n.split(addrs(proxies[:2]), addrs(proxies[2:]))
		proxies[0].cfg.Orders.WithLock(func(b *fleetorders.Store) { b.EndPauses(time.Now(), "", "resume") })
		time.Sleep(time.Minute)
		n.split()
		eventually(t, 15*time.Second, "all have resumed", func() bool { return !proxies[2].isPaused() && !proxies[0].isPaused() })
	})
}

func TestLeavingMemberMissesNobody(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, _ *memnet, proxies []*proxy) {
		leaving, other := proxies[0], proxies[1].cfg
		leaving.send(&Close{})
		leaving.send(&nodeGone{nodeName(other.Member, other.Boot)})
		if state := leaving.row(other.Member).State; state == Dead {
			t.Errorf("a member that leaves at the same time is %s", state)
		}
	})
}

func TestGoodbyeMayBeOvertaken(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, _ *memnet, proxies []*proxy) {
		staying, leaving := proxies[0], proxies[1].cfg
		proxies[1].send(&SetDraining{true})
		eventually(t, time.Minute, "the drain is known", func() bool { return staying.row(leaving.Member).Draining })
		staying.send(&nodeGone{nodeName(leaving.Member, leaving.Boot)})
		for _, want := range []State{Alive, Dead} {
			if state := staying.row(leaving.Member).State; state != want {
				t.Errorf("it is %s, not %s", state, want)
			}
			time.Sleep(leaveTimeout)
		}
	})
}

func TestLateGoodbyeCorrectsTheLog(t *testing.T) {
	threeMembers(t, 3, func(t *testing.T, _ *memnet, proxies []*proxy) {
		staying, leaving := proxies[0], proxies[1]
		staying.send(&nodeGone{nodeName(leaving.cfg.Member, leaving.cfg.Boot)})
		leaving.close()
		eventually(t, time.Minute, "the log says that it has left", func() bool {
			return strings.Contains(staying.logs.String(), `"state":"left","message":"fleet: member gone"`)
		})
	})
}
