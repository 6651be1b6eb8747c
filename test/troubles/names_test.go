//go:build linux

package troubles

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"

	"fencepost/test/kit/fakedns"
)

// hostName is the server's name in DNS.
const hostName = "db.test"

// ip returns the nth loopback address that belongs to this run.
func (r *run) ip(n byte) netip.Addr {
	return netip.AddrFrom4([4]byte{127, byte(r.port >> 8), byte(r.port), n})
}

// nameServers has the pooler reach its server by name, through so many name servers. They are silent at first.
func (r *run) nameServers(count byte) []*fakedns.Server {
	var all []*fakedns.Server
	var conf string
	for n := range count {
		ip := r.ip(200 + n).String()
		all = append(all, fakedns.Start(r.t, ip, ""))
		conf += fmt.Sprintf("nameserver %s\n", ip)
	}
	r.write("resolv.conf", conf)
	r.write("nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n")
	r.ownMounts()
	r.before("mount --bind resolv.conf /etc/resolv.conf")
	r.before("mount --bind nsswitch.conf /etc/nsswitch.conf")
	r.settings.server = net.JoinHostPort(hostName, strconv.Itoa(postgresPort))
	return all
}
