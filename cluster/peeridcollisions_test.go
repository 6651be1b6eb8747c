package cluster

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

func cancelsWithKey(p *proxy, key string) int {
	return p.office.count(func(m any) bool {
		cancel, ok := m.(*CancelFor)
		return ok && string(cancel.Key) == key
	})
}

func finishCancels(ctx actor.Context) {
	if cancel, ok := ctx.Message().(*CancelFor); ok {
		cancel.Done()
	}
}

// m1 and m2 have the same number on the two sides of a partition.
func TestCollisionOfPeerIDs(t *testing.T) {
	for name, c := range map[string]struct {
		isRandom      [3]bool
		yields, keeps int
	}{
		"both are random":   {[3]bool{1: true, 2: true}, 2, 1},
		"one is configured": {[3]bool{1: true}, 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				const shared = 5000
				var renumbered [3]atomic.Uint32
				n := newMemnet(41)
				n.split([]netip.AddrPort{memAddr(0), memAddr(1)}, []netip.AddrPort{memAddr(2)})
				proxies := memFleet(t, n, 3, func(i int, cfg *Config) {
					if i > 0 {
						cfg.PeerID = shared
					}
					if c.isRandom[i] {
						cfg.Renumbered = renumbered[i].Store
					}
				})
				defer closeAll(proxies)
				time.Sleep(5 * time.Second)
				n.split()
				eventually(t, 30*time.Second, "all see all", func() bool { return whole(proxies) })
				time.Sleep(time.Second)
				next := renumbered[c.yields].Load()
				if next == 0 || next == shared || renumbered[c.keeps].Load() != 0 {
					t.Fatalf("new numbers: %d at m%d, %d at m%d", next, c.yields, renumbered[c.keeps].Load(), c.keeps)
				}

				yielder, keeper := proxies[c.yields], proxies[c.keeps]
				keeper.office.does(finishCancels)
				var done atomic.Int32
				proxies[0].send(&CancelFor{PeerID: shared, Key: []byte("old"), Done: func() { done.Add(1) }})
				proxies[0].send(&CancelFor{PeerID: next, Key: []byte("new")})
				keeper.send(&CancelFor{PeerID: shared, Key: []byte("from the keeper")})
				time.Sleep(time.Second)
				for key, want := range map[string][2]int{"old": {1, 1}, "new": {1, 0}, "from the keeper": {1, 0}} {
					if got := [2]int{cancelsWithKey(yielder, key), cancelsWithKey(keeper, key)}; got != want {
						t.Errorf("%q arrived %v times, want %v", key, got, want)
					}
				}
				if done.Load() != 0 {
					t.Error("the cancel is over although one member has not answered")
				}
				time.Sleep(CancelAckTimeout)
				if done.Load() != 1 {
					t.Errorf("the cancel was over %d times", done.Load())
				}
				if problem, found := proxies[0].problem("peer_id"); found {
					t.Errorf("a collision that needs no operator is reported: %v", problem)
				}
			})
		})
	}
}

// joinByName has members join by a name that has no address until isListed is set.
func joinByName(isListed *atomic.Bool) func(int, *Config) {
	return func(_ int, cfg *Config) {
		cfg.Join = []string{"fleet.test:7946"}
		cfg.Lookup = func(context.Context, string) ([]netip.Addr, error) {
			if !isListed.Load() {
				return nil, errors.New("no such host")
			}
			return []netip.Addr{memAddr(0).Addr(), memAddr(1).Addr()}, nil
		}
	}
}

func TestJoinNameIsLookedUpAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var isListed atomic.Bool
		proxies := memFleet(t, newMemnet(42), 2, joinByName(&isListed))
		defer closeAll(proxies)
		time.Sleep(time.Minute)
		if whole(proxies) {
			t.Fatal("the members have met without the name")
		}
		isListed.Store(true)
		eventually(t, relookup+time.Second, "the members meet", func() bool { return whole(proxies) })
	})
}

func TestCancelWaitsUntilMembersHaveMet(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var isListed atomic.Bool
		proxies := memFleet(t, newMemnet(43), 2, joinByName(&isListed))
		defer closeAll(proxies)
		proxies[0].send(&CancelFor{PeerID: 2, Key: []byte("key")})
		proxies[1].send(&CancelFor{PeerID: 1, Key: []byte("key")})
		time.Sleep(100 * time.Millisecond)
		isListed.Store(true)
		time.Sleep(earlyCancelWait)
		for _, p := range proxies {
			if got := cancelsWithKey(p, "key"); got != 1 {
				t.Errorf("%s got %d cancels", p.cfg.Member, got)
			}
		}
	})
}

func TestFewCancelsWaitForUnknownMembers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := memFleet(t, newMemnet(44), 1, nil)[0]
		var waiting atomic.Int32
		for range 2 * maxEarlyCancels {
			waiting.Add(1)
			p.send(&CancelFor{PeerID: 77, Key: []byte("key"), Done: func() { waiting.Add(-1) }})
		}
		time.Sleep(100 * time.Millisecond)
		if waiting.Load() != maxEarlyCancels {
			t.Errorf("%d cancels wait", waiting.Load())
		}
		p.close()
		if waiting.Load() != 0 {
			t.Errorf("%d cancels wait for a member that has stopped", waiting.Load())
		}
	})
}
