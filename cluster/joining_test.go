package cluster

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestMembersMeetBeforeCachedNamesAreBlamed(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		began := time.Now()
		proxies := memFleet(t, newMemnet(24), 3, func(_ int, c *Config) {
			c.Join = []string{net.JoinHostPort("fleet.test", strconv.Itoa(int(c.Bind.Port())))}
			c.Lookup = func(context.Context, string) ([]netip.Addr, error) {
				if time.Since(began) < 31*time.Second {
					return nil, &net.DNSError{IsNotFound: true}
				}
				return []netip.Addr{memAddr(0).Addr(), memAddr(1).Addr(), memAddr(2).Addr()}, nil
			}
		})
		defer closeAll(proxies)
		eventually(t, NamesSettleIn, "the members meet", func() bool { return whole(proxies) })
		if !proxies[0].describe().JoinsByName {
			t.Error("the name in join is not reported")
		}
	})
}

// A member that is stopped soon after its start finds the others again only through the shards' state files.
func TestShardsLearnOfANewMemberAtOnce(t *testing.T) {
	t.Parallel()
	threeMembers(t, 3, func(t *testing.T, n *memnet, proxies []*proxy) {
		time.Sleep(time.Minute) // The rounds of joining, which also inform the shards, are rare by now.
		newcomer := memFleetMember(t, n, proxies[1], 3, func(c *Config) { c.Member, c.PeerID, c.Bind = "newcomer", 4, memAddr(3) })
		defer newcomer.close()
		all := append(slices.Clone(proxies), newcomer)
		eventually(t, 30*time.Second, "all see all", func() bool { return whole(all) })
		synctest.Wait()
		for _, p := range all {
			if !has(p.shard, func(m *Members) bool { return len(m.Addrs) == 3 }) {
				t.Errorf("the shard of %s does not know of all members", p.cfg.Member)
			}
		}
	})
}
