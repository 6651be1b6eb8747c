package connectcheck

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

// hostRolesWarning returns a warning if no host of a shard was tried, or if the hosts that have answered do not fit together as one primary
// and its standbys. Otherwise it returns "". A shard with only standbys is left to whyNoPrimary and lacksListedPrimary.
func hostRolesWarning(s *config.Shard, attempts []*loginAttempt) string {
	wasVisited := slices.ContainsFunc(attempts, func(v *loginAttempt) bool { return v.shard == s })
	if len(s.Hosts) > 0 && !wasVisited {
		return "no server was tested, because the settings have no plaintext password to log in with. Test it with a client"
	}
	answered := attemptsWithKnownRole(s, attempts)
	var identified, writable, readOnly *loginAttempt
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
		case v.identity.InRecovery, v.isConfiguredAsReplica():
		case v.identity.ReadOnly:
			readOnly = v
		case writable == nil:
			writable = v
		case !slices.Contains(writable.hostsOfServer(attempts), v.host):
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
	return timelineWarning(writable, answered)
}

// uncheckedStandbyWarning returns a warning if hosts with the role any are a primary and its standby, or else "".
func uncheckedStandbyWarning(cfg *config.Config, s *config.Shard, attempts []*loginAttempt) string {
	identified := filter(attempts, func(v *loginAttempt) bool { return v.shard == s && v.hasRoleAny && v.hasIdentity })
	for _, primary := range identified {
		isItsStandby := func(v *loginAttempt) bool {
			ours, theirs := primary.identity.SystemID, v.identity.SystemID
			return v.identity.InRecovery && (ours == theirs || ours == 0 || theirs == 0)
		}
		i := slices.IndexFunc(identified, isItsStandby)
		if primary.identity.InRecovery || i < 0 {
			continue
		}
		remedy := `Remove the role "any" from the hosts`
		if cfg.IsOfINI() {
			remedy = "Add target_session_attrs=read-write to the line, or target=any if its clients only read"
		}
		return fmt.Sprintf("%s is a primary and %s a standby, and clients get either, so writes can fail. %s", primary.host, identified[i].host, remedy)
	}
	return ""
}

// timelineWarning returns a warning if a standby does not seem to follow the primary's timeline, or else "". Without a WAL receiver
// or the privilege to see it, the timeline comes from the standby's control file, which can be minutes old.
func timelineWarning(primary *loginAttempt, answered []*loginAttempt) string {
	current := primary.identity.Timeline
	for _, v := range answered {
		switch id := v.identity; {
		case !id.InRecovery, id.Timeline == 0, current == 0:
		case id.Timeline > current:
			return fmt.Sprintf("the standby %s is on timeline %d, and the primary on %d, so another server was promoted. "+
				"Run fencepost explain before you change either", v.host, id.Timeline, current)
		case id.Timeline < current && id.Receiver == 0:
			return fmt.Sprintf("the standby %s is not streaming, and may not have reached the primary's timeline %d. "+
				"Check its primary_conninfo and its log (docs/runbook.md)", v.host, current)
		case id.Timeline < current && !v.settings.lacksStatsPrivilege:
			return fmt.Sprintf("the standby %s streams timeline %d, and the primary is on %d. Unless it catches up, repair it (docs/runbook.md)",
				v.host, id.Timeline, current)
		}
	}
	return ""
}

// describeReplication says whether a failover can lose commits. It returns "" unless a primary and a standby have answered.
func describeReplication(s *config.Shard, attempts []*loginAttempt) string {
	answered := attemptsWithKnownRole(s, attempts)
	hasStandby := slices.ContainsFunc(answered, func(v *loginAttempt) bool { return v.identity.InRecovery })
	primary := slices.IndexFunc(answered, func(v *loginAttempt) bool { return !v.identity.InRecovery && !v.isConfiguredAsReplica() })
	switch {
	case !hasStandby || primary < 0:
		return ""
	case answered[primary].identity.Synchronous:
		return "replication is synchronous"
	default:
		return "replication is asynchronous, so a failover can lose the latest commits"
	}
}

// attemptsWithKnownRole returns the monitor's login attempts in which a host of the shard has reported its role. It leaves out hosts with
// the role any, and Aurora, whose instances share their storage.
func attemptsWithKnownRole(s *config.Shard, attempts []*loginAttempt) []*loginAttempt {
	return slices.DeleteFunc(slices.Clone(attempts), func(v *loginAttempt) bool {
		return v.monitoredShard != s || v.hasRoleAny || !v.hasSucceeded() || v.identity.NoTimelines
	})
}

// isConfiguredAsReplica reports whether the settings give the attempt's host the role replica, so that it gets no writes. v must be a
// monitor's login.
func (v *loginAttempt) isConfiguredAsReplica() bool {
	return slices.ContainsFunc(v.monitoredShard.Hosts, func(h config.Host) bool { return h.Addr == v.host && h.Role == config.RoleReplica })
}

// lacksListedPrimary reports whether all hosts have answered as standbys, although the settings expect a primary among them.
func lacksListedPrimary(s *config.Shard, attempts []*loginAttempt) bool {
	standbys := filter(attemptsWithKnownRole(s, attempts), func(v *loginAttempt) bool { return v.identity.InRecovery })
	return len(standbys) == len(s.Hosts) && slices.ContainsFunc(standbys, func(v *loginAttempt) bool { return !v.isConfiguredAsReplica() })
}

// whyNoPrimary explains why the shard would never get a primary, judging by its hosts' answers. It returns "" if the answers show no such
// reason.
func whyNoPrimary(cfg *config.Config, s *config.Shard, attempts []*loginAttempt) string {
	standbys := 0
	for _, v := range attempts {
		switch id := v.identity; {
		case v.monitoredShard != s || v.hasRoleAny || !v.hasSucceeded():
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

// describeServer returns a server's role, timeline and system identifier as text for the report.
func describeServer(id *role.Identity) string {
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

// resolveHosts returns the hosts as the election would see them, with one entry for each address. A name that does not resolve is used as
// its own address.
func resolveHosts(ctx context.Context, cfg *config.Config, hosts []config.Host) (list []election.HostConfig) {
	ctx, cancel := context.WithTimeout(ctx, cfg.Fencepost.ServerConnectTimeout)
	defer cancel()
	for _, h := range hosts {
		if shard.IsAuroraClusterEndpoint(h.Addr) { // It leads to instances that are not listed.
			continue
		}
		addresses, err := monitor.Resolve(ctx, dns.DefaultCache, h.Addr)
		if err != nil {
			addresses = []role.Host{role.Host(h.Addr)}
		}
		host := election.HostConfig{Name: h.Addr}
		if h.Role == config.RoleReplica {
			host.Role = election.RoleReplica
		}
		for _, host.Host = range addresses {
			list = append(list, host)
		}
	}
	return list
}
