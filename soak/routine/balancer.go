package routine

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/haproxy"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// balancerSource is the address from which HAProxy connects. Only that address may send PROXY headers.
const balancerSource = "127.0.0.2"

var (
	haproxyBlock = regexp.MustCompile("(?s)```haproxy\n(.*?)```")
	addressLines = regexp.MustCompile(`(?m)^\s*(bind|server) .*\n`)
	httpLines    = regexp.MustCompile(`(?m)^\s*(option httpchk|http-check).*\n`)
)

// startBalancer starts HAProxy with the configuration in the manual, and this run's addresses.
func (l *lab) startBalancer(ctx context.Context) {
	block := haproxyBlock.FindSubmatch(try.Get(os.ReadFile("docs/fleet.md")))
	if block == nil {
		try.To(errors.New("docs/fleet.md has no configuration for HAProxy"))
	}
	l.balancer = l.reserveAddr()
	conf := "global\nmaxconn 500\n" + addressLines.ReplaceAllString(string(block[1]), "")
	conf += fmt.Sprintf("bind %s\nsource %s\n", l.balancer, balancerSource)
	if l.options.PgBouncer { // It has no HTTP port, and accepts no PROXY header.
		conf = httpLines.ReplaceAllString(conf, "")
	} else {
		for _, m := range l.machines {
			conf += fmt.Sprintf("server %s %s port %d\n", m.host, m.addr(), m.httpPort)
		}
	}
	for _, b := range l.bouncers {
		conf += fmt.Sprintf("server %s %s port %d no-send-proxy-v2\n", b.Name, b.Addr, netip.MustParseAddrPort(b.Addr).Port())
	}
	argv := try.Get(debian.From(ctx, l.dir, debian.HAProxy, "bookworm"))
	process := try.Get(haproxy.Start(argv, l.dir, conf, nil))
	l.atClose(process.Kill)
	try.To(process.Listening(ctx, patience, l.balancer))
}

// awaitBalancer waits until HAProxy uses exactly the machines that have a member. It begins by using all.
func (l *lab) awaitBalancer(ctx context.Context) {
	for _, on := range l.machines {
		hasMember := slices.ContainsFunc(l.members, func(m *member) bool { return m.machine == on })
		await(ctx, "HAProxy has checked "+on.host, func() bool {
			log := program.ReadLog(filepath.Join(l.dir, "haproxy.log"))
			isUsed := strings.LastIndex(log, on.host+" is UP") >= strings.LastIndex(log, on.host+" is DOWN")
			return isUsed == hasMember
		})
	}
}

// route is a way in which clients reach the poolers.
type route struct {
	name  string
	addrs []string
}

func (l *lab) routes() []route { return []route{{"HAProxy", []string{l.balancer}}, l.listOfHosts()} }

func (l *lab) listOfHosts() route {
	list := route{name: "list"}
	for _, m := range l.machines {
		list.addrs = append(list.addrs, m.addr())
	}
	return list
}
