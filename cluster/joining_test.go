package cluster

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"testing"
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
