package e2e

import (
	"fmt"
	"strconv"
	"time"

	"fencepost/soak/rig/pgcluster"
)

// Until waits until a server answers a query with true.
func (g *Group) Until(n *pgcluster.Node, sql string) {
	g.T.Helper()
	Await(g.T, sql, func() (yes bool) { return n.QueryRow(g.T.Context(), sql, &yes) == nil && yes })
}

// The monitors of these tests log in as a role without privileges, which may not see what a standby receives.

// Holds reports whether a condition in SQL is true on a server.
func (g *Group) Holds(n *pgcluster.Node, condition string) (so bool) {
	g.T.Helper()
	Must(g.T, n.QueryRow(g.T.Context(), "SELECT "+condition, &so))
	return so
}

// Detach lets a standby catch up, and then takes its upstream away.
func (g *Group) Detach(n *pgcluster.Node) {
	g.T.Helper()
	var end string
	Must(g.T, g.Node.QueryRow(g.T.Context(), "SELECT pg_current_wal_flush_lsn()::text", &end))
	Await(g.T, "the standby has caught up", func() bool { return g.Holds(n, "pg_last_wal_replay_lsn() >= '"+end+"'") })
	Must(g.T, n.Configure(map[string]string{"primary_conninfo": ""}))
	Await(g.T, "its receiver has ended", func() bool { return g.Holds(n, "NOT EXISTS (SELECT FROM pg_stat_wal_receiver)") })
}

// Fill commits so many rows on the primary.
func (g *Group) Fill(who string, rows int) {
	g.T.Helper()
	g.SQL(fmt.Sprintf("INSERT INTO written SELECT '%s', generate_series(1, %d)", who, rows))
}

// Seen waits until Fencepost has an answer that the server gave after this call began.
func (g *Group) Seen(n *pgcluster.Node) {
	g.T.Helper()
	g.SeenHost(n.Addr())
}

// SeenHost is Seen for a host by its name in the settings.
func (g *Group) SeenHost(host string) {
	g.T.Helper()
	began := time.Now()
	Await(g.T, host+" is asked again", func() bool {
		passed := time.Since(began)
		age, err := strconv.Atoi(g.Replication(host)["evidence_age_ms"])
		return err == nil && int64(age) < passed.Milliseconds()
	})
}

// Position is the WAL position that a function returns on a server.
func (g *Group) Position(n *pgcluster.Node, function string) (lsn int64) {
	g.T.Helper()
	Must(g.T, n.QueryRow(g.T.Context(), "SELECT ("+function+"() - '0/0')::bigint", &lsn))
	return lsn
}

// AwaitStandby sets synchronous_standby_names, and returns when commits go by it.
func (l *Lab) AwaitStandby(name string) {
	l.T.Helper()
	l.SQL("ALTER SYSTEM SET synchronous_standby_names = '"+name+"'", "SELECT pg_reload_conf()")
	l.Holds(l.T, "SHOW synchronous_standby_names", name)
	l.SQL("CHECKPOINT") // the checkpointer tells the other processes
}

// ServersInState counts the rows of SHOW SERVERS that have this state.
func (l *Lab) ServersInState(state string) (n int) {
	l.T.Helper()
	for _, row := range l.Rows("SHOW SERVERS") {
		if row["state"] == state {
			n++
		}
	}
	return n
}
