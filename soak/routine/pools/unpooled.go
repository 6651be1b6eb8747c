package pools

import (
	"fmt"
	"net/netip"
	"os"

	"fencepost/soak/rig/fetch"
	"fencepost/soak/rig/try"
)

// FleetName is the DNS name for all addresses of a Login, which must have the same port. The poolers' certificate must have that name.
const FleetName = "fleet.test"

// openUnpooled resolves FleetName by nss_wrapper, so that only this application knows the name.
func openUnpooled(c Config) (_ Pool, err error) {
	defer try.Catch(&err)
	wrapper := try.Get(fetch.NSSWrapper())
	hosts := try.Get(os.CreateTemp(c.Dir, "hosts-"))
	defer hosts.Close()
	var port uint16
	for _, text := range c.Addrs {
		addr := try.Get(netip.ParseAddrPort(text))
		try.Get(fmt.Fprintln(hosts, addr.Addr(), FleetName))
		port = addr.Port()
	}
	c.Addrs = []string{fmt.Sprint(FleetName, ":", port)}
	open := openPython("psycopg2", "LD_PRELOAD="+wrapper, "NSS_WRAPPER_HOSTS="+hosts.Name())
	return open(c)
}
