package config

import (
	"net"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Shard is a section [shards.NAME]. It describes one replication group: a primary and its standbys.
type Shard struct {
	// Name of the section, or one made of the hosts when they are written in a database.
	Name string
	// The shard's PostgreSQL servers. Each is "host:port", "host" (port 5432), "[::1]:5432", or "/directory" or
	// "/directory:port" for a Unix socket. Fencepost finds out which one is the primary. Each host has a role, "auto" by
	// default. Write { addr = "…", role = "…" } to choose "primary", "replica" or "any" instead. For example, a "replica" gets
	// no writes even after a promotion, and an "any" host is used without checks, as in PgBouncer. docs/settings.md explains the
	// roles. If hosts is unset, Fencepost gets the list from the cluster managers (see the setting sources).
	Hosts []Host `group:"Hosts and monitors" key:"hosts" example:"127.0.0.1:5432" reload:"yes" compare:"data"`
	// User for the monitors, the connections that check whether each host is a primary or a standby. It needs no privileges, and
	// must not have its own default_transaction_read_only. If unset, Fencepost picks a user whose plaintext password it knows,
	// as docs/settings.md describes.
	MonitorUser string `key:"monitor_user" example:"fencepost" reload:"yes" compare:"none"`
	// Password of monitor_user. If unset, that user's plaintext password in [users] is used.
	MonitorPassword Secret `key:"monitor_password" example:"file:/etc/fencepost/monitor" reload:"yes" compare:"none"`
	// Database that the monitors connect to. If a server refuses access to "postgres", its monitor uses one of the shard's
	// databases.
	MonitorDBName string `key:"monitor_dbname" default:"postgres" reload:"yes" compare:"none"`
	// How often the monitors check each host. They check more often when the primary may have changed. While clients are active,
	// they usually check standbys every 80 ms, so that a promotion is noticed quickly.
	RoleCheckInterval time.Duration `key:"role_check_interval" default:"1s" min:"10ms" max:"1h" reload:"yes" compare:"none"`
	// File in which Fencepost saves the cluster's system identifier and highest timeline. It keeps a restarted Fencepost from
	// writing to the old primary of an earlier failover. If unset, Fencepost chooses a file in a directory such as
	// /var/lib/fencepost or ~/.local/state/fencepost, as docs/settings.md describes. Each shard needs its own file. The path is
	// relative to the settings file. "" saves nothing.
	StateFile string `key:"state_file" example:"/var/lib/fencepost/main.state" reload:"yes" compare:"none"`
	// hasStateFileKey tells an empty state_file, which turns the file off, from a missing one.
	hasStateFileKey bool

	// How long a successful check of the primary remains valid. Without a newer one, Fencepost checks each server connection
	// before a client writes to it. It must be at least twice role_check_interval.
	EvidenceTTL time.Duration `group:"Choosing the primary" key:"evidence_ttl" default:"3s" min:"20ms" max:"1h" reload:"yes" compare:"behaviour"`
	// The cluster's system identifier, from pg_control_system(), with or without quotes. Set it so that a server of another
	// cluster is never used, even at the first start. If unset, Fencepost learns it from the hosts.
	SystemIdentifier uint64 `key:"system_identifier" example:"7300000000000000001" reload:"yes" compare:"data"`
	// What happens when two servers are writable on the same timeline. "sitting" keeps the current primary. "refuse" stops
	// writes until only one server is writable.
	OnTwoWriters TwoWriters `key:"on_two_writers" default:"sitting" reload:"yes" compare:"data"`
	// What happens when a standby is promoted while the old primary is still writable. With "hold", writes wait until the old
	// primary stops, the promoted server becomes its standby again, a cluster manager names the promoted server, or an operator
	// decides on the console: ACCEPT chooses the promoted server, and FORGET keeps the old primary. With "follow", writes move
	// to the promoted server at once, and are lost if the promotion was a mistake. See docs/two-primaries.md.
	OnPromotion Promotion `key:"on_promotion" default:"hold" reload:"yes" compare:"data"`

	// How long Fencepost waits for a server that has stopped responding. If the primary is silent for this long, the shard's
	// state becomes "unhealthy": connections stay open, but each is checked before a write. In the rare case that a second
	// server is writable on the primary's own timeline (see on_two_writers), Fencepost may then switch to that server. If a
	// standby is silent for this long, and does not answer a new connection either, Fencepost closes its connections to that
	// standby. After a start, writes wait this long at most for a silent host, which may have been promoted. The value must be
	// at least twice role_check_interval.
	UnhealthyAfter time.Duration `group:"Failover" key:"unhealthy_after" default:"10s" min:"20ms" max:"8760h" reload:"yes" compare:"behaviour"`
	// Fraction of the connections to an unreachable primary that must be lost before Fencepost gives up on that server. It then
	// closes the rest, and the shard's state becomes "failover". For example, if 100 connections were open when the shard became
	// unhealthy, 0.6 means that 60 must be lost. This setting does not delay the reaction to a new primary or a confirmed
	// shutdown.
	FailoverDisconnectRatio float64 `key:"failover_disconnect_ratio" default:"0.6" min:"0" max:"1" reload:"yes" compare:"behaviour"`
	// How long a shard must be unhealthy before failover_disconnect_ratio applies. Raise it to keep connections through longer
	// network outages.
	FailoverMinTime time.Duration `key:"failover_min_time" default:"30s" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// What happens to requests for the primary while there is none. With "hold", they wait for up to query_wait_timeout. With
	// "refuse", they fail at once with 57P03.
	FailoverPolicy FailoverPolicy `key:"failover_policy" default:"hold" reload:"yes" compare:"behaviour"`
	// Number of connections to open to a standby in advance, so that clients need not wait for server logins after a promotion.
	// The number is per pool and event loop. In transaction and statement mode, Fencepost opens them only while the shard's state
	// is "unhealthy" or "failover", and chooses the standby with the most WAL. In session mode, every client needs its own server
	// login after a failover, so the connections are opened even while the shard is healthy. A session pool that has clients
	// keeps this many connections open to each standby. It also keeps at least this many open to the primary, so that
	// server_idle_timeout does not close them just after a promotion.
	FailoverWarm int `key:"failover_warm" default:"0" min:"0" max:"10000" unit:"connections" reload:"yes" compare:"none"`
	// Maximum number of simultaneous server logins per pool, host and event loop. A higher value refills pools faster after a
	// failover, but puts more load on the new primary.
	ConnectConcurrency int `key:"connect_concurrency" default:"8" min:"1" max:"10000" unit:"logins" reload:"yes" compare:"none"`

	// Cluster managers that report a change of primary to Fencepost: Patroni, CloudNativePG, Stolon, pg_auto_failover, repmgr,
	// RDS or a webhook. Each is a URL, or { url = "…", secret = "file:…" }. See docs/managers.md.
	Sources []Source `group:"Cluster managers" key:"sources" example:"patroni+etcd3://10.0.0.1:2379/service/main" reload:"yes" compare:"presence"`
	// What happens when a cluster manager reports another primary. With "obey", Fencepost stops writing to the old primary at
	// once, and writes to the new one after checking it. With "hint", the report only makes Fencepost check the servers again.
	SourcePolicy SourcePolicy `key:"source_policy" default:"obey" reload:"yes" compare:"data"`
	// How long the last report of an unreachable cluster manager remains valid. It also limits the outage that a wrong report
	// can cause. If a server is writable, but the manager's reports have kept Fencepost from writing to it for this long,
	// Fencepost overrules the manager and uses that server. It does not overrule a failover to a server that it cannot check.
	SourceTTL time.Duration `key:"source_ttl" default:"30s" min:"2s" max:"1h" reload:"yes" compare:"data"`

	// How reads are spread over the standbys: "least_waiting" (the one with the fewest waiting clients), "round_robin" or
	// "random".
	StandbyBalance Balance `group:"Standbys" key:"standby_balance" default:"least_waiting" reload:"yes" compare:"none"`
	// Send no reads to a standby whose replay lags behind the primary by more than this time. Set it to limit how stale a result
	// can be. "0s" is no limit.
	MaxLagTime time.Duration `key:"max_lag_time" default:"0s" min:"0s" max:"8760h" reload:"yes" compare:"behaviour"`
	// Send no reads to a standby whose replay lags behind the primary by more than this amount of WAL. 0 is no limit.
	MaxLagBytes int64 `key:"max_lag_bytes" default:"0" min:"0" max:"1000000000000000" unit:"bytes" reload:"yes" compare:"behaviour"`

	// Overrides server_tls_sslmode for this shard's hosts. To set this key or the next four for a single host, write it next to
	// that host's addr.
	ServerTLSMode SSLMode `group:"TLS" key:"server_tls_sslmode" example:"require" reload:"yes" compare:"behaviour"`
	// Overrides server_tls_ca_file for this shard's hosts.
	ServerTLSCAFile string `key:"server_tls_ca_file" default:"" reload:"yes" compare:"none"`
	// Overrides server_tls_crl_file for this shard's hosts.
	ServerTLSCRLFile string `key:"server_tls_crl_file" default:"" reload:"yes" compare:"none"`
	// Overrides server_tls_cert_file for this shard's hosts.
	ServerTLSCertFile string `key:"server_tls_cert_file" default:"" reload:"yes" compare:"none"`
	// Overrides server_tls_key_file for this shard's hosts.
	ServerTLSKeyFile string `key:"server_tls_key_file" default:"" reload:"yes" compare:"none"`
}

// DefaultShard returns the Shard that an empty section [shards.NAME] describes. It has no hosts, and every setting has its default.
func DefaultShard(name string) *Shard {
	s := &Shard{Name: name}
	setDefaults(s, shardSettings)
	return s
}

// IsMonitored reports whether monitors check the roles of the shard's hosts. It is false if the hosts have the role "any".
func (s *Shard) IsMonitored() bool { return len(s.Hosts) == 0 || s.Hosts[0].Role != RoleAny }

// UsesDefaultStateFile reports whether the shard follows a primary, and its settings leave the choice of the state file to the process.
func (s *Shard) UsesDefaultStateFile() bool {
	return s.StateFile == "" && !s.hasStateFileKey && s.IsMonitored() && !s.hasOnlyReplicas()
}

// hasOnlyReplicas reports whether no host can ever be the primary.
func (s *Shard) hasOnlyReplicas() bool {
	return (len(s.Hosts) > 0 || !s.listsHosts()) && !slices.ContainsFunc(s.Hosts, func(h Host) bool { return h.Role != RoleReplica })
}

// Host is one PostgreSQL server of a shard.
type Host struct {
	// Addr is "host:port", "[ipv6]:port" or "/directory:port" (a Unix socket). In a loaded Config, Addr always has a port. In a Config that
	// was built in code, the port may be missing and defaults to 5432.
	Addr string
	// Role the host may play. Zero means RoleAuto.
	Role Role
	// TLS holds the host's overrides of the shard's TLS settings.
	TLS OwnTLS
}

func (h Host) hasTLS() bool { return h.TLS != OwnTLS{} }

// HostPort splits Addr into the host and port that pgconn and net.Dial expect. The host is a name, an IP address without brackets, or the
// directory of a Unix socket.
func (h Host) HostPort() (host string, port uint16) {
	host, digits := splitAddr(h.Addr)
	n, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return host, defaultPort
	}
	return host, uint16(n)
}

// CanonicalAddr returns Addr in a normal form, so that two spellings of one address compare equal.
func (h Host) CanonicalAddr() string {
	host, port := h.HostPort()
	if ip, err := netip.ParseAddr(host); err == nil {
		return netip.AddrPortFrom(ip.Unmap(), port).String()
	}
	if strings.HasPrefix(host, "/") {
		host = path.Clean(host)
	} else {
		host = strings.ToLower(strings.TrimSuffix(host, "."))
	}
	return host + ":" + strconv.Itoa(int(port))
}

// DialAddress returns Addr as net.Dial takes it: network "tcp" or "unix", and the address.
func (h Host) DialAddress() (network, addr string) {
	host, port := h.HostPort()
	if strings.HasPrefix(host, "/") {
		return "unix", host + "/.s.PGSQL." + strconv.Itoa(int(port))
	}
	return "tcp", net.JoinHostPort(host, strconv.Itoa(int(port)))
}

const defaultPort = 5432

// splitAddr splits an address into its host and its port. digits is empty if the address has no port.
func splitAddr(addr string) (host, digits string) {
	if rest, ok := strings.CutPrefix(addr, "["); ok {
		host, after, closed := strings.Cut(rest, "]")
		if closed && (after == "" || after[0] == ':') {
			return host, strings.TrimPrefix(after, ":")
		}
	}
	i := strings.LastIndexByte(addr, ':')
	if i < 0 || strings.Count(addr, ":") > 1 && !strings.HasPrefix(addr, "/") {
		return addr, "" // no port, or an IPv6 address without brackets
	}
	return addr[:i], addr[i+1:]
}

// Addrs are the addresses of the hosts.
func (s *Shard) Addrs() []string {
	addrs := make([]string, len(s.Hosts))
	for i, h := range s.Hosts {
		addrs[i] = h.Addr
	}
	return addrs
}
