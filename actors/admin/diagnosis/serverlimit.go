package diagnosis

import (
	"fmt"
	"slices"

	"fencepost/actors/shard"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

// This file is about PostgreSQL's limits on connections. The member that is refused is seldom the one that has used them up.

var fleetRemedies = map[string]string{
	pgerr.LimitOfRole:     "set max_user_connections for that user on every member, so that their sum is below the limit",
	pgerr.LimitOfDatabase: "set max_db_connections for that database on every member, so that their sum is below the limit",
	pgerr.LimitOfServer:   "set fleet_max_server_connections below the limit on every member",
}

// adviseOnServerLimit replaces the advice of an error that a pool has got, which knows nothing of the other members.
func (c *check) adviseOnServerLimit(f *Finding, limit string) {
	if c.sharesLimit(limit) {
		f.Steps = []string{findWhoUsesUp(limit)}
		c.adviseOnSharedLimit(f, limit)
	}
}

func (c *check) sharesLimit(limit string) bool {
	return fleetRemedies[limit] != "" && c.Fleet != nil && c.Fleet.Alive > 1
}

// adviseOnSharedLimit advises on the whole fleet. limit is "" if the finding is about none.
func (c *check) adviseOnSharedLimit(f *Finding, limit string) {
	if !c.sharesLimit(limit) {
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
	f.leadWithFact(fmt.Sprintf("All members share %s with direct sessions, and idle connections count too. "+
		"The fleet's own pools have %d, for all users and servers together. Member %s has the most: %d.", limit, total, busiest.Member, busiest.Servers))
	f.consoleAt = busiest.Member
	f.step("If the pools use it up, see SHOW POOLS on the console of member %s. Then %s, and run RELOAD FLEET.", busiest.Member, fleetRemedies[limit])
	f.step("Do not restart the members that work, and do not run RECONNECT: they may not get their connections back.")
}

func findWhoUsesUp(limit string) string {
	return "See who uses up " + limit + ". Run this directly on the server, as a superuser: " +
		"SELECT application_name, usename, client_addr, count(*) FROM pg_stat_activity GROUP BY 1, 2, 3 ORDER BY 4 DESC; " +
		"Have the program with too many connections close some, or raise the limit if the server can take more."
}

// limitOfProbe is the limit at which a host refuses its monitor, or "".
func limitOfProbe(h *shard.HostRow) string { return pgerr.LimitReached(h.MonitorCode, h.MonitorErr) }

// isPrimaryFull reports whether the primary that other members use has no connection left for this one.
func (d shardDiagnosis) isPrimaryFull() bool {
	return slices.ContainsFunc(d.candidates(), func(h *shard.HostRow) bool { return h.Host == d.theirPrimary && limitOfProbe(h) != "" })
}
