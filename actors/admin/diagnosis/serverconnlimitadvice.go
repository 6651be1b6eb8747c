package diagnosis

import (
	"fmt"
	"slices"

	"fencepost/actors/shard"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

// This file has the advice for PostgreSQL's connection limits. The member that the server refuses is seldom the member that has used up the
// limit.

var remedyByServerLimit = map[string]string{
	pgerr.RoleConnectionLimit:     "set max_user_connections for that user on every member, so that their sum is below the limit",
	pgerr.DatabaseConnectionLimit: "set max_db_connections for that database on every member, so that their sum is below the limit",
	pgerr.ServerConnectionLimit:   "set fleet_max_server_connections below the limit on every member",
}

// adviseOnServerLimit replaces the steps of a finding about a pool's error with advice for the whole fleet, if the members share the named
// limit. The error's own advice does not take the other members into account.
func (c *ruleRun) adviseOnServerLimit(f *Finding, limit string) {
	if c.limitIsSharedByFleet(limit) {
		f.Steps = []string{connectionUsageAdvice(limit)}
		c.adviseOnSharedLimit(f, limit)
	}
}

func (c *ruleRun) limitIsSharedByFleet(limit string) bool {
	return remedyByServerLimit[limit] != "" && c.Fleet != nil && c.Fleet.Alive > 1
}

// adviseOnSharedLimit adds the fleet's connection counts to the finding, and the steps to keep the whole fleet below the named connection
// limit of the server. It adds nothing if the name is "", or if no other member is alive.
func (c *ruleRun) adviseOnSharedLimit(f *Finding, limit string) {
	if !c.limitIsSharedByFleet(limit) {
		return
	}
	var busiest cluster.MemberRow
	var total uint32
	for _, m := range c.Fleet.Members {
		if m.State != cluster.Alive {
			continue
		}
		total += m.Servers
		if busiest.Member == "" || m.Servers > busiest.Servers {
			busiest = m
		}
	}
	f.prependFact(fmt.Sprintf("All members share %s with direct sessions, and idle connections count too. "+
		"The fleet's own pools have %d, for all users and servers together. Member %s has the most: %d.", limit, total, busiest.Member, busiest.Servers))
	f.consoleMember = busiest.Member
	f.addStep("If the pools use it up, see SHOW POOLS on the console of member %s. Then %s, and run RELOAD FLEET.", busiest.Member, remedyByServerLimit[limit])
	f.addStep("Do not restart the members that work, and do not run RECONNECT: they may not get their connections back.")
}

func connectionUsageAdvice(limit string) string {
	return "See who uses up " + limit + ". Run this directly on the server, as a superuser: " +
		"SELECT application_name, usename, client_addr, count(*) FROM pg_stat_activity GROUP BY 1, 2, 3 ORDER BY 4 DESC; " +
		"Have the program with too many connections close some, or raise the limit if the server can take more."
}

// limitRefusingMonitor returns the connection limit because of which a host refuses its monitor's login, or "".
func limitRefusingMonitor(h *shard.HostRow) string {
	return pgerr.ReachedConnectionLimitName(h.MonitorCode, h.MonitorErr)
}

// isPrimaryFull reports whether the primary that other members use refuses this member's monitor because of a connection limit.
func (d shardDiagnosis) isPrimaryFull() bool {
	return slices.ContainsFunc(d.primaryCandidates(), func(h *shard.HostRow) bool { return h.Host == d.primaryOfOtherMembers && limitRefusingMonitor(h) != "" })
}
