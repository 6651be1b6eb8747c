package cluster

import (
	"strings"
	"testing"
	"time"
)

// fewRoundTrips is far shorter than memberlist's interval between two exchanges of state.
const fewRoundTrips = 50 * time.Millisecond

// withoutGossip runs a test with three members that have met, and between which every datagram is lost from then on.
func withoutGossip(t *testing.T, test func(*testing.T, *memnet, []*proxy)) {
	threeMembers(t, 3, func(t *testing.T, n *memnet, proxies []*proxy) {
		for _, p := range proxies {
			p.send(&SetSettings{Alike: map[string]string{"fencepost.reads": "primary"}})
		}
		time.Sleep(time.Second)
		n.lose(1)
		test(t, n, proxies)
	})
}

func TestMetadataArrivesWithoutGossip(t *testing.T) {
	for name, c := range map[string]struct {
		change  any
		isKnown func(at, of *proxy) bool
	}{
		"draining": {&SetDraining{true}, func(at, of *proxy) bool { return at.row(of.cfg.Member).Draining }},
		"settings": {&SetSettings{Alike: map[string]string{"fencepost.reads": "fresh"}},
			func(at, of *proxy) bool { return len(at.row(of.cfg.Member).Differs) == 1 }},
	} {
		t.Run(name, func(t *testing.T) {
			withoutGossip(t, func(t *testing.T, _ *memnet, proxies []*proxy) {
				changed := proxies[0]
				changed.send(c.change)
				eventually(t, fewRoundTrips, "the others know", func() bool { return c.isKnown(proxies[1], changed) && c.isKnown(proxies[2], changed) })
			})
		})
	}
}

func TestNewcomerIsKnownWithoutGossip(t *testing.T) {
	withoutGossip(t, func(t *testing.T, n *memnet, proxies []*proxy) {
		p := memFleetMember(t, n, proxies[0], 9, func(c *Config) {
			c.Member, c.PeerID, c.Bind, c.Orders = "new", 10, memAddr(9), nil
			c.Join = []string{memAddr(0).String()}
		})
		defer p.close()
		eventually(t, fewRoundTrips, "all see all", func() bool { return whole(append(proxies, p)) })
	})
}

// The others miss memberlist's message of the departure, and keep probing the member for some seconds.
func TestGoodbyeIsEnoughWithoutGossip(t *testing.T) {
	withoutGossip(t, func(t *testing.T, n *memnet, proxies []*proxy) {
		leaving := proxies[0]
		leaving.close()
		n.lose(0)
		for range 100 {
			if state := proxies[1].row(leaving.cfg.Member).State; state != Left {
				t.Fatalf("it is %s", state)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// Members that leave together often have nobody left to gossip to, or lose the message in memberlist's queue.
func TestMembersLeaveTogetherPromptly(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for seed := range uint64(20) {
			proxies := memFleet(t, newMemnet(seed), 3, nil)
			eventually(t, 30*time.Second, "all see all", func() bool { return whole(proxies) })
			began := time.Now()
			closeAll(proxies)
			if took := time.Since(began); took > leaveTimeout/2 {
				t.Fatalf("leaving took %s", took)
			}
			for _, p := range proxies {
				if strings.Contains(p.logs.String(), "not notified") {
					t.Fatal(p.logs)
				}
			}
		}
	})
}

func TestUnreachableMembersDelayNoAnnouncement(t *testing.T) {
	withoutGossip(t, func(t *testing.T, n *memnet, proxies []*proxy) {
		n.split(addrs(proxies[1:2]), append(addrs(proxies[:1]), addrs(proxies[2:])...))
		proxies[0].send(&SetDraining{true})
		eventually(t, fewRoundTrips, "the reachable member knows", func() bool { return proxies[2].row("m0").Draining })
	})
}

func TestUnchangedReloadOpensNoStream(t *testing.T) {
	withoutGossip(t, func(t *testing.T, _ *memnet, proxies []*proxy) {
		before := proxies[1].counter("fleet_received_total", "state")
		for range 10 {
			proxies[0].send(&SetSettings{Alike: map[string]string{"fencepost.reads": "primary"}})
		}
		time.Sleep(fewRoundTrips)
		if states := proxies[1].counter("fleet_received_total", "state") - before; states > 0 {
			t.Errorf("%v states arrived", states)
		}
	})
}
