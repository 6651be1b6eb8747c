package checkup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/internal/config"
	"fencepost/internal/dns"
	"fencepost/internal/role"
)

// aboutHosts returns a warning if no host of a shard was tried, or if those that have answered are not one primary and its standbys.
// Otherwise it returns "".
func aboutHosts(s *config.Shard, visits []*visit) string {
	wasVisited := slices.ContainsFunc(visits, func(v *visit) bool { return v.shard == s })
	if len(s.Hosts) > 0 && !wasVisited {
		return "no server was tested, because the settings have no plaintext password to log in with. Test it with a client"
	}
	answered := answersOf(s, visits)
	var identified, writable, readOnly *visit
	for _, v := range answered {
		if v.identity.SystemID == 0 {
			continue
		}
		if identified != nil && identified.identity.SystemID != v.identity.SystemID {
			return fmt.Sprintf("%s and %s belong to different clusters. Remove the wrong one from hosts, or give it a shard of its own", identified.host, v.host)
		}
		identified = v
	}
	for _, v := range answered {
		switch {
		case v.identity.InRecovery, v.isReplica():
		case v.identity.ReadOnly:
			readOnly = v
		case writable == nil:
			writable = v
		case !slices.Contains(writable.hostsOfServer(visits), v.host):
			return fmt.Sprintf("both %s and %s accept writes. Run fencepost explain before you stop either (docs/two-primaries.md)", writable.host, v.host)
		}
	}
	// A shard's only server gets clients even if it is read-only (docs/managed.md).
	if writable == nil && readOnly != nil && len(s.Hosts) > 1 {
		return fmt.Sprintf("%s is read-only, and no other host was found writable, so writes will wait or fail. "+
			"Turn default_transaction_read_only off on the primary, also for the user %q", readOnly.host, readOnly.target.User)
	}
	if writable == nil {
		return ""
	}
	return aboutTimelines(writable, answered)
}

// aboutTimelines returns a warning if a standby does not seem to follow the primary's timeline, or else "". Without a WAL receiver
// or the privilege to see it, the timeline comes from the standby's control file, which can be minutes old.
func aboutTimelines(primary *visit, answered []*visit) string {
	current := primary.identity.Timeline
	for _, v := range answered {
		switch id := v.identity; {
		case !id.InRecovery, id.Timeline == 0, current == 0:
		case id.Timeline > current:
			return fmt.Sprintf("the standby %s is on timeline %d, and the primary on %d, so another server was promoted. "+
				"Run fencepost explain before you change either", v.host, id.Timeline, current)
		case id.Timeline < current && id.Receiver == 0:
			return fmt.Sprintf("the standby %s is not streaming, and may not have reached the primary's timeline %d. "+
				"Check its primary_conninfo and its log (docs/troubleshooting.md)", v.host, current)
		case id.Timeline < current && !v.settings.isBlind:
			return fmt.Sprintf("the standby %s streams timeline %d, and the primary is on %d. Unless it catches up, repair it (docs/troubleshooting.md)",
				v.host, id.Timeline, current)
		}
	}
	return ""
}

// describeReplication says whether a failover can lose commits. It returns "" unless a primary and a standby have answered.
func describeReplication(s *config.Shard, visits []*visit) string {
	answered := answersOf(s, visits)
	hasStandby := slices.ContainsFunc(answered, func(v *visit) bool { return v.identity.InRecovery })
	primary := slices.IndexFunc(answered, func(v *visit) bool { return !v.identity.InRecovery && !v.isReplica() })
	switch {
	case !hasStandby || primary < 0:
		return ""
	case answered[primary].identity.Synchronous:
		return "replication is synchronous"
	default:
		return "replication is asynchronous, so a failover can lose the latest commits"
	}
}

// answersOf returns the visits in which a host of the shard has reported its role. It leaves out Aurora, whose instances share their storage.
func answersOf(s *config.Shard, visits []*visit) []*visit {
	return slices.DeleteFunc(slices.Clone(visits), func(v *visit) bool {
		return v.monitors != s || v.unchecked || !v.hasSucceeded() || v.identity.NoTimelines
	})
}

// isReplica reports whether the settings keep writes from the host of a monitor's visit.
func (v *visit) isReplica() bool {
	return slices.ContainsFunc(v.monitors.Hosts, func(h config.Host) bool { return h.Addr == v.host && h.Role == config.RoleReplica })
}

// lacksListedPrimary reports whether all hosts have answered as standbys, although the settings expect a primary among them.
func lacksListedPrimary(s *config.Shard, visits []*visit) bool {
	standbys := only(answersOf(s, visits), func(v *visit) bool { return v.identity.InRecovery })
	return len(standbys) == len(s.Hosts) && slices.ContainsFunc(standbys, func(v *visit) bool { return !v.isReplica() })
}

// unserved says why the answers of a shard's hosts leave its clients without a primary for good; "" if they do not.
func unserved(cfg *config.Config, s *config.Shard, visits []*visit) string {
	standbys := 0
	for _, v := range visits {
		switch id := v.identity; {
		case v.monitors != s || v.unchecked || !v.hasSucceeded():
		case id.InRecovery:
			standbys++
		case id.SystemID == 0 && !id.NoTimelines:
			return v.host + ": " + shard.NoControlAdvice
		case s.SystemIdentifier != 0 && id.SystemID != s.SystemIdentifier:
			return fmt.Sprintf("%s has system identifier %d, and system_identifier is %d", v.host, id.SystemID, s.SystemIdentifier)
		}
	}
	hasOnlyStandbys := standbys > 0 && standbys == len(s.Hosts)
	for _, name := range slices.Sorted(maps.Keys(cfg.Databases)) {
		if db := cfg.Databases[name]; db.Shard == s.Name && db.Target == config.TargetReadWrite && hasOnlyStandbys {
			return fmt.Sprintf("database %s wants a server that takes writes, and there is only a standby. %s", name, shard.StandbyAdvice)
		}
	}
	return ""
}

// describe is what a server is, in words.
func describe(id *role.Identity) string {
	what := "primary"
	switch {
	case id.InRecovery:
		what = "standby"
	case id.ReadOnly:
		what = "read-only by its " + id.ReadOnlySource
	}
	if id.Timeline != 0 {
		what += fmt.Sprintf(", timeline %d", id.Timeline)
	}
	if id.SystemID != 0 {
		what += fmt.Sprintf(", system identifier %d", id.SystemID)
	}
	return what
}

// resolve returns the hosts as the election would have them, once for each address. A name without an address stands for itself.
func resolve(ctx context.Context, cfg *config.Config, hosts []config.Host) (list []election.HostConfig) {
	ctx, cancel := context.WithTimeout(ctx, cfg.Fencepost.ServerConnectTimeout)
	defer cancel()
	for _, h := range hosts {
		if shard.IsClusterEndpoint(h.Addr) { // It leads to instances that are not listed.
			continue
		}
		addresses, err := monitor.Resolve(ctx, dns.Default, h.Addr)
		if err != nil {
			addresses = []role.Host{role.Host(h.Addr)}
		}
		host := election.HostConfig{Name: h.Addr}
		if h.Role == config.RoleReplica {
			host.Role = election.Replica
		}
		for _, host.Host = range addresses {
			list = append(list, host)
		}
	}
	return list
}
