package main

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"fencepost/internal/config"
	"fencepost/supervisor/connectcheck"
)

// draftSharedFleetFile drafts a single settings file for all members of a fleet.
func (a *answers) draftSharedFleetFile(path string) ([]draft, error) {
	d := a.loneDraft(path)
	var join []string
	hosts := map[string]bool{}
	isOneMachine := true
	for _, entry := range a.join {
		entry = withFleetPort(entry)
		join = append(join, entry)
		host, _, _ := net.SplitHostPort(entry) // Validating the file reports a malformed entry.
		hosts[host] = true
		addr, _ := netip.ParseAddrPort(entry) // A host name does not count as a loopback address.
		isOneMachine = isOneMachine && addr.Addr().IsLoopback()
	}
	if len(hosts) < len(join) && !isOneMachine {
		return nil, errors.New("--join names a machine twice, so two members would use the same ports. " +
			"If all members share one machine, write 127.0.0.1 for it. Otherwise use --fleet")
	}
	var written any = join
	if len(join) == 1 && strings.HasPrefix(join[0], "env:") {
		written = join[0]
	}
	d.fleet = "\n[fleet]\n" + keys("name", "main", "join", written, "fleet_size", a.expectedMembers(), "secret_key", newFleetKey())
	d.fleet += fleetLimitLines(a.expectedMembers())
	d.listen = cmp.Or(a.listen, "*")
	if isOneMachine {
		d.listen = cmp.Or(a.listen, "127.0.0.1")
		d.variables = fmt.Sprintf("MEMBER_NAME=member-1 MEMBER_BIND=%s MEMBER_PORT=%d MEMBER_HTTP=127.0.0.1:%d MEMBER_STATE=member-1.state",
			join[0], a.port, a.port+1)
	}
	return []draft{d}, nil
}

// expectedMembers returns the fleet_size for a settings file that all members share.
func (a *answers) expectedMembers() int { return cmp.Or(a.fleetSize, max(len(a.join), 2)) }

// draftFilePerMember plans a file for each member. Members at one address get ports ten apart.
func (a *answers) draftFilePerMember(path string) ([]draft, error) {
	var members []netip.AddrPort
	seen := map[netip.AddrPort]bool{}
	for _, text := range a.fleet {
		m, err := netip.ParseAddrPort(withFleetPort(text))
		if err != nil || seen[m] {
			return nil, fmt.Errorf("--fleet %s: each member needs an ip or ip:port of its own", text)
		}
		members = append(members, m)
		seen[m] = true
	}
	var all []draft
	key := newFleetKey()
	before := map[netip.Addr]int{}
	for i, m := range members {
		d := a.loneDraft(fmt.Sprintf("%s-%d.toml", strings.TrimSuffix(path, ".toml"), i+1))
		d.listen = cmp.Or(a.listen, m.Addr().String())
		d.port += 10 * before[m.Addr()]
		d.fleet = "\n[fleet]\n" + keys("name", "main", "member", fmt.Sprint("member-", i+1), "peer_id", i+1, "bind", m, "join", members,
			"fleet_size", len(members), "secret_key", key)
		d.fleet += fleetLimitLines(len(members))
		all = append(all, d)
		before[m.Addr()]++
	}
	return all, nil
}

// fleetLimitLines returns the TOML lines that keep all members together within PostgreSQL's default max_connections. It returns "" if there
// are too many members for that.
func fleetLimitLines(members int) string {
	limit := connectcheck.FleetLimitForDefaultServer(members)
	if limit == 0 {
		return ""
	}
	return "# This fits PostgreSQL's default max_connections of 100. If your servers allow more, raise it by as much.\n" +
		keys("fleet_max_server_connections", limit)
}

func describeFleetLimit(fleet *config.Fleet) string {
	if fleet.MaxServerConnections == 0 {
		return "So many members need a max_connections above PostgreSQL's default. The check below compares the file with your servers."
	}
	return fmt.Sprintf("The members share %d connections to each server. If max_connections is above 100, raise fleet_max_server_connections.",
		fleet.MaxServerConnections)
}

func withFleetPort(addr string) string {
	if _, _, err := net.SplitHostPort(addr); err == nil {
		return addr
	}
	return net.JoinHostPort(addr, config.DefaultFleetPort)
}

func newFleetKey() string {
	key := make([]byte, 32)
	rand.Read(key)
	return base64.StdEncoding.EncodeToString(key)
}
