package show

import (
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/internal/config"
)

// Version is SHOW VERSION.
func Version(x *Request) *Table {
	t := &Table{Columns: "s", Names: []string{"version"}}
	version := "Fencepost " + x.Process.Version()
	if x.Process.Config().Fencepost.LikePgBouncer {
		// Netdata looks for the word PgBouncer, and refuses to work unless the first version number is above 1.8.0.
		version = "PgBouncer 1.26.0 compatible, " + version
	}
	t.Add(version)
	return t
}

func showConfig(x *Request) *Table {
	t := &Table{Columns: "ssss", Names: []string{"key", "value", "default", "changeable"}}
	for _, r := range x.Process.Config().Rows() {
		t.Add(r.Key, r.Value, r.Default, prose.YesNo(r.Changeable))
	}
	return t
}

// showPeers is SHOW PEERS: those in the settings. Members of a fleet are in SHOW FLEET. pool_size has no meaning here.
func showPeers(x *Request) *Table {
	t := &Table{Columns: "isii", Names: []string{"peer_id", "host", "port", "pool_size"}}
	peers := x.Process.Config().Peers
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		host, port := config.Host{Addr: peers[id].Addr}.HostPort()
		t.Add(id, host, int(port), null{})
	}
	return t
}

// showState is SHOW STATE. paused is a PAUSE of everything; SHOW DATABASES has those of one database.
func showState(x *Request) *Table {
	paused, suspended := x.Orders.IsPaused(""), x.Orders.IsSuspended()
	t := &Table{Columns: "ss", Names: []string{"key", "value"}}
	t.Add("active", prose.YesNo(!paused && !suspended))
	t.Add("paused", prose.YesNo(paused))
	t.Add("suspended", prose.YesNo(suspended))
	return t
}

// showLoops is SHOW LOOPS, which PgBouncer has not: what each event loop has counted since start. heartbeat_age_us is
// how long ago it was last seen alive.
func showLoops(x *Request) *Table {
	t := &Table{Columns: "iqqqqqqqqqqqqqqqqsq", Names: []string{"loop", "heartbeat_age_us", "connections", "timers", "queued_bytes",
		"turns", "waits", "wakeups", "posted", "reads", "writes", "short_writes", "bytes_read", "bytes_written", "panics",
		"stale_events", "accept_failures", "kind", "bundles"}}
	for _, l := range x.Process.Loops() {
		s := l.Stats()
		t.Add(l.Index(), max(time.Since(s.Heartbeat), 0).Microseconds(), s.Conns, s.Timers, s.QueuedBytes, s.Turns, s.Waits, s.Wakeups,
			s.Posted, s.Reads, s.Writes, s.ShortWrites, s.BytesRead, s.BytesWritten, s.Panics, s.StaleEvents, s.AcceptFailures, string(s.Kind), s.Bundles)
	}
	return t
}

// showDNSHosts is SHOW DNS_HOSTS: the names of hosts with the role any. ttl is the time to the next lookup, in seconds.
func showDNSHosts(x *Request) *Table {
	t := &Table{Columns: "sqs", Names: []string{"hostname", "ttl", "addrs"}}
	for name, n := range x.Process.Names() {
		var addrs []string
		for _, a := range n.Addrs {
			addrs = append(addrs, a.String())
		}
		t.Add(name, whole(max(time.Until(n.Until), 0)), strings.Join(addrs, ","))
	}
	t.sort()
	return t
}
