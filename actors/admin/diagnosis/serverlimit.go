package diagnosis

import (
	"cmp"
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

// shareServerLimits advises on the whole fleet. fleet is nil without one.
func (all *findings) shareServerLimits(fleet *cluster.Description) {
	if fleet == nil {
		return
	}
	alive := slices.DeleteFunc(slices.Clone(fleet.Members), func(m cluster.MemberRow) bool { return m.State != cluster.Alive })
	if len(alive) < 2 {
		return
	}
	busiest := slices.MaxFunc(alive, func(a, b cluster.MemberRow) int { return cmp.Compare(a.Servers, b.Servers) })
	var total uint32
	for i := range alive {
		total += alive[i].Servers
	}
	for _, f := range *all {
		remedy := fleetRemedies[f.limit]
		if remedy == "" {
			continue
		}
		f.leadWithFact(fmt.Sprintf("All members share %s with direct sessions, and idle connections count too. "+
			"The fleet's own pools have %d, for all users and servers together. Member %s has the most: %d.", f.limit, total, busiest.Member, busiest.Servers))
		if !f.limitsProbe { // That finding has this step already, and says whether to promote.
			f.Steps = []string{findWhoUsesUp(f.limit)}
		}
		f.step("If the pools use it up, see SHOW POOLS on the console of member %s. Then %s, and run RELOAD FLEET.", busiest.Member, remedy)
		f.step("Do not restart the members that work, and do not run RECONNECT: they may not get their connections back.")
	}
}

func findWhoUsesUp(limit string) string {
	return "See who uses up " + limit + ". Run this directly on the server, as a superuser: " +
		"SELECT application_name, usename, client_addr, count(*) FROM pg_stat_activity GROUP BY 1, 2, 3 ORDER BY 4 DESC; " +
		"Have the program with too many connections close some, or raise the limit if the server can take more."
}

// limitOfProbe is the limit at which a host refuses its monitor, or "".
func limitOfProbe(h *shard.HostRow) string { return pgerr.LimitReached(h.MonitorCode, h.MonitorErr) }

func (f *Finding) noteLimitOfProbe(h *shard.HostRow) {
	f.limit = limitOfProbe(h)
	f.limitsProbe = f.limit != ""
}

// isPrimaryFull reports whether the primary that other members use has no connection left for this one.
func (d shardDiagnosis) isPrimaryFull() bool {
	return slices.ContainsFunc(d.candidates(), func(h *shard.HostRow) bool { return h.Host == d.theirPrimary && limitOfProbe(h) != "" })
}
