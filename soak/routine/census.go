package routine

import (
	"context"
	"slices"
	"time"

	"fencepost/soak/rig/pgcluster"
)

// This file counts the fleet's connections at the servers, for the check of fleet_max_server_connections.

const (
	censusPeriod = 100 * time.Millisecond
	// censusQuery finds the connections of pools and listeners. The others of a member have names such as "fencepost monitor".
	censusQuery = "SELECT array_agg(pid) FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename = '" + appUser +
		"' AND application_name NOT LIKE 'fencepost %'"
)

// startCensus watches every server until ctx ends.
func (l *lab) startCensus(ctx context.Context) {
	for _, server := range l.cluster.Nodes {
		l.load.Go(func() {
			for ctx.Err() == nil {
				l.countWhileUp(ctx, server)
				pause(ctx, censusPeriod)
			}
		})
	}
}

// countWhileUp returns at any error, because steps stop servers. The verdict notices a stage without a count.
//
// A connection counts if two queries in a row show it. A server process outlives its closed connection for a moment, so one query can show
// it together with its successor.
func (l *lab) countWhileUp(ctx context.Context, server *pgcluster.Node) {
	conn, err := server.Connect(ctx, "postgres")
	if err != nil {
		return
	}
	defer pgcluster.HangUp(conn)
	var earlier []int32
	for {
		var pids []int32
		if conn.QueryRow(ctx, censusQuery).Scan(&pids) != nil {
			return
		}
		lasting := slices.DeleteFunc(earlier, func(pid int32) bool { return !slices.Contains(pids, pid) })
		l.record.countConnections(len(lasting))
		earlier = pids
		pause(ctx, censusPeriod)
	}
}
