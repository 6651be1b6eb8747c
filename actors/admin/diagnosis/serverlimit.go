package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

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
		f.leadWithFact(fmt.Sprintf("All members share %s, and idle connections count too. Member %s has the most server connections: "+
			"%d of the fleet's %d, for all users and servers together.", f.limit, busiest.Member, busiest.Servers, total))
		f.Steps = []string{
			fmt.Sprintf("See who uses up %s: run SHOW POOLS on the console of member %s, and look in pg_stat_activity for other programs. "+
				"If the pools use it up, %s, and run RELOAD FLEET.", f.limit, busiest.Member, remedy),
			"Or raise " + f.limit + ", if the server can take more connections.",
		}
	}
}
