package config

import (
	"encoding/base64"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// DefaultFleetPort is the port on which members listen for each other, unless the settings name another.
const DefaultFleetPort = "7946"

// maxPeerID is the highest peer_id that fits into a cancel key.
const maxPeerID = 16383

// Fleet is the section [fleet], which joins several Fencepost processes so that they share their observations. Without the section, the
// process runs alone.
type Fleet struct {
	// Name of the fleet, the same for all its members.
	Name string `key:"name" example:"prod" reload:"restart" compare:"none"`
	// Unique name of this member. If unset, it is the machine's host name. member, bind, advertise and join accept "env:NAME".
	Member string `key:"member" example:"proxy-1" reload:"restart" compare:"none"`
	// Number of this member, which the others use to forward cancel requests to it. If unset, the member chooses a free one. Set
	// it only if you use [peers]. It must then be unique, and peer_id in [fencepost] must be the same or unset. "ordinal" adds one
	// to the number after the last hyphen in member, so "fencepost-0" gets 1.
	PeerID int `key:"peer_id" min:"1" max:"16383" example:"1" reload:"restart" compare:"none"`
	// Address to listen on for the other members, TCP and UDP: "ip:port". If unset, it is the entry of join that is an IP address
	// of this machine. Without such an entry, the member listens on all addresses, on the first port in join or on 7946, and
	// tells the others the address from which it reaches the hosts in join.
	Bind string `key:"bind" example:"10.0.0.9:7946" reload:"restart" compare:"none"`
	// Address ("ip:port") at which the other members reach this one. Set it if that differs from bind, as with NAT.
	Advertise string `key:"advertise" example:"192.0.2.9:7946" reload:"restart" compare:"none"`
	// Members to contact in order to join the fleet, each as "host:port". A few are enough, and so is one DNS name for all.
	// Names are resolved again about every 10 seconds. If the list is empty, the others must contact this member.
	Join []string `key:"join" example:"fencepost.internal:7946" reload:"yes" compare:"none"`
	// Key that encrypts the traffic between members: 16, 24 or 32 bytes in base64. It is required. Make one with
	// openssl rand -base64 32. To rotate it, list several keys in a file, one per line. The first key encrypts, and all of
	// them decrypt.
	SecretKey Secret `key:"secret_key" example:"file:/etc/fencepost/fleet.key" reload:"yes" compare:"none"`
	// How long a starting member delays writes while it waits for the others, which may know of a failover that it missed. After
	// that it relies on its own checks. It waits up to 5 seconds longer while the servers show that other members are running.
	// A member that knows of no others does not wait. That is the case if join is empty,
	// fleet_size is 1, and no other members were saved in a shard's state file before the restart.
	JoinWait time.Duration `key:"fleet_join_wait" default:"2s" min:"0s" max:"5m" reload:"yes" compare:"none"`
	// Number of members that a starting process expects, until it has seen that many or has learnt from the others who is in the
	// fleet. The fleet may then grow and shrink. If it is above 1, a starting member waits for the others (fleet_join_wait). It
	// also divides fleet_max_db_connections.
	Size int `key:"fleet_size" default:"1" min:"1" max:"1000" unit:"members" reload:"yes" compare:"behaviour"`
	// What a member does when it is isolated. A member is isolated if it is in contact with no other member, or with fewer than
	// half of the members that have not left.
	// If it cannot reach one of a shard's standbys either, it cannot tell whether that standby was promoted.
	// With "auto", it then stops its writes to that shard if the fleet has at least three members. Members that were never seen do
	// not count. It goes on writing while a cluster manager confirms the primary, while a synchronous standby streams from the
	// primary, or if it saw the standby shut down. With "fence", it stops without these exceptions, also in a fleet of two.
	// With "serve", it continues as usual, and what it writes to an old primary is lost.
	Isolated Isolation `key:"isolated" default:"auto" reload:"yes" compare:"data"`
	// Maximum number of connections from the whole fleet to one database on one host. Each member may open
	// fleet_max_db_connections / fleet_size of them, but at least one. A lower max_db_connections still applies. 0 is no limit.
	MaxDBConnections int `key:"fleet_max_db_connections" default:"0" min:"0" max:"1000000" unit:"connections" reload:"yes" compare:"behaviour"`
	// Maximum number of connections from the whole fleet to each server, for pools and LISTEN, however many members there are.
	// The members divide it by their load, and an idle one keeps a quarter of an equal share. Each gets at least one.
	// A lower max_server_connections still applies. 0 is no limit.
	MaxServerConnections int `key:"fleet_max_server_connections" default:"0" min:"0" max:"1000000" unit:"connections" reload:"yes" compare:"behaviour"`
}

// CancelPeer is a section [peers.NUMBER], which describes another Fencepost or PgBouncer process to which cancel requests are forwarded. The
// members of a fleet need no such section.
type CancelPeer struct {
	// ID is the peer_id of the other process.
	ID int
	// Address at which the peer accepts clients, as "host:port".
	Addr string `key:"addr" example:"10.0.0.8:6432" reload:"yes" compare:"none"`
	// TLS mode for cancel requests to this peer. If unset, it is "prefer": it is not inherited from [fencepost].
	TLSMode SSLMode `key:"server_tls_sslmode" example:"require" reload:"yes" compare:"none"`
	// Like server_tls_ca_file in [fencepost], for this peer's certificate.
	TLSCAFile string `key:"server_tls_ca_file" default:"" reload:"yes" compare:"none"`
	// Like server_tls_crl_file in [fencepost], for this peer's certificate.
	TLSCRLFile string `key:"server_tls_crl_file" default:"" reload:"yes" compare:"none"`
}

// EncryptionKeys returns the decoded keys of secret_key. The first key is the one that encrypts.
func (f *Fleet) EncryptionKeys() [][]byte {
	keys, _ := parseFleetKeys(f.SecretKey.Reveal())
	return keys
}

// parseFleetKeys decodes the base64 keys in text. If a key is invalid, the second result is the rule that it breaks.
func parseFleetKeys(text string) ([][]byte, string) {
	var keys [][]byte
	for _, line := range strings.Fields(text) {
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil || len(key) != 16 && len(key) != 24 && len(key) != 32 {
			return nil, "must be 16, 24 or 32 bytes in base64, one key a line; make one with: openssl rand -base64 32"
		}
		keys = append(keys, key)
	}
	return keys, ""
}

// MemberDBConnectionLimit returns the lower of memberLimit and this member's share of fleet_max_db_connections. memberLimit is the member's
// own limit. For both limits and for the result, 0 means no limit.
func (c *Config) MemberDBConnectionLimit(memberLimit int) int {
	if c.Fleet == nil || c.Fleet.MaxDBConnections == 0 {
		return memberLimit
	}
	share := max(c.Fleet.MaxDBConnections/c.Fleet.Size, 1)
	if memberLimit > 0 {
		return min(memberLimit, share)
	}
	return share
}

// readFleet reads [fleet] and [peers].
func (r *reader) readFleet(c *Config) {
	if raw, ok := r.file["fleet"]; ok {
		c.Fleet = &Fleet{}
		setDefaults(c.Fleet, fleetSettings)
		if table, ok := r.table(raw, "fleet"); ok {
			isOrdinal := table["peer_id"] == "ordinal"
			if isOrdinal {
				delete(table, "peer_id")
			}
			r.section(c.Fleet, fleetSettings, table, "fleet")
			if isOrdinal {
				c.Fleet.PeerID = r.peerIDFromPodName(c.Fleet.Member)
			}
			r.validateFleet(c)
		}
	}
	for name, table := range r.named("peers", peerSettings) {
		id, err := strconv.Atoi(name)
		isPlainNumber := err == nil && strconv.Itoa(id) == name
		if !isPlainNumber || id < 1 || id > maxPeerID {
			r.problem("must be named by the peer_id of the other process, from 1 to 16383", nil, "peers", name)
			continue
		}
		p := &CancelPeer{ID: id}
		r.section(p, peerSettings, table, "peers", name)
		if _, ok := table["addr"]; !ok {
			r.problem(`must be set: where the peer listens for clients, "host:port"`, nil, "peers", name, "addr")
		} else if !isHostPort(p.Addr) && r.sound("peers", name, "addr") {
			r.problem(`must be "host:port"`, p.Addr, "peers", name, "addr")
		}
		if id == c.Fencepost.PeerID {
			r.problem("must be another process: this one has that peer_id itself", nil, "peers", name)
		}
		c.Peers[id] = p
	}
	if len(c.Peers) > 0 && c.Fencepost.PeerID == 0 {
		r.problem("must be set when [peers] is used: it is part of each cancel key", nil, "fencepost", "peer_id")
	}
}

// peerIDFromPodName derives a peer_id from the name of a StatefulSet's pod. The result is the pod's ordinal plus one.
func (r *reader) peerIDFromPodName(member string) int {
	n, err := strconv.ParseUint(member[strings.LastIndexByte(member, '-')+1:], 10, 16)
	if err != nil || n >= maxPeerID {
		rule := fmt.Sprintf(`needs member to be set to a name that ends in a hyphen and a number below %d, such as "fencepost-0"`, maxPeerID)
		r.problem(rule, "ordinal", "fleet", "peer_id")
	}
	return int(n) + 1
}

func isHostPort(addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n > 0
}

func (r *reader) validateFleet(c *Config) {
	f := c.Fleet
	if !r.has("fleet", "name") {
		r.problem("must be set: all members use the same name", nil, "fleet", "name")
	}
	if f.Name != "" && !shardName.MatchString(f.Name) && r.sound("fleet", "name") {
		r.problem("must be letters, digits, dots, dashes and underscores", f.Name, "fleet", "name")
	}
	if f.Member != "" && labelRule(f.Member, 128) != "" {
		r.problem(labelRule(f.Member, 128), f.Member, "fleet", "member")
	}
	r.checkFleetAddr(f.Bind, "bind")
	r.checkFleetAddr(f.Advertise, "advertise")
	for _, addr := range f.Join {
		switch {
		case isHostPort(addr):
		case strings.HasPrefix(addr, "env:"):
			r.problem(`a variable must hold the whole list: write join = "env:NAME", without brackets`, addr, "fleet", "join")
		default:
			r.problem(`must be addresses of other members, "host:port" each`, addr, "fleet", "join")
		}
	}
	keys, rule := parseFleetKeys(f.SecretKey.Reveal())
	switch {
	case rule != "" && r.sound("fleet", "secret_key"):
		r.problem(rule, nil, "fleet", "secret_key")
	case len(keys) == 0 && r.sound("fleet", "secret_key"):
		r.problem("must be set, or any local user could act as a member. Make a key with openssl rand -base64 32, and give it to all members",
			nil, "fleet", "secret_key")
	}
	own := &c.Fencepost.PeerID
	switch {
	case f.PeerID == 0:
	case *own != 0 && *own != f.PeerID:
		r.problem(fmt.Sprintf("must be the peer_id of [fencepost], %d, which may be left out", *own), f.PeerID, "fleet", "peer_id")
	default:
		*own = f.PeerID
	}
}

// checkFleetAddr records a problem if the value of a key in [fleet] is neither empty nor "ip:port".
func (r *reader) checkFleetAddr(addr, key string) {
	if addr == "" {
		return
	}
	a, err := netip.ParseAddrPort(addr)
	if (err != nil || a.Port() == 0) && r.sound("fleet", key) {
		r.problem(`must be "ip:port", such as "10.0.0.9:7946"`, addr, "fleet", key)
	}
}

// diffFleetSections calls note for each setting that differs between two [fleet] sections, with the key and whether a reload can apply the
// change. Either section may be nil.
func diffFleetSections(from, to *Fleet, note func(string, bool)) {
	switch {
	case from == nil && to == nil:
	case from == nil || to == nil:
		note("fleet", false)
	default:
		compare(from, to, fleetSettings, func(key string, reloadable bool) { note("fleet."+key, reloadable) })
	}
}

// fleetAfterReload returns the [fleet] section that is in force after a reload. It takes only the reloadable settings from loaded. Joining
// a fleet, leaving it and changing the member's addresses need a restart.
func fleetAfterReload(running, loaded *Fleet) *Fleet {
	if running == nil || loaded == nil {
		return running
	}
	next := *running
	next.Join = slices.Clone(loaded.Join)
	next.SecretKey = loaded.SecretKey
	next.JoinWait = loaded.JoinWait
	next.Size = loaded.Size
	next.Isolated = loaded.Isolated
	next.MaxDBConnections = loaded.MaxDBConnections
	next.MaxServerConnections = loaded.MaxServerConnections
	return &next
}
