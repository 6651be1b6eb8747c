package routine

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
)

const (
	mainDatabase = "shop"
	// sessionDatabase is the poolers' name for the main database in session mode.
	sessionDatabase = "shop_session"
	tenants         = 20
)

// databases returns the main database and then those of the tenants. The index is the place in the ledger.
func databases() []string {
	names := []string{mainDatabase}
	for i := range tenants {
		names = append(names, fmt.Sprint("tenant", i+1))
	}
	return names
}

func (l *lab) startServers(ctx context.Context) {
	l.cluster = try.Get(pgcluster.Start(ctx, pgcluster.Options{
		Standbys:  2,
		Auth:      "scram-sha-256",
		Roles:     []pgcluster.Role{{Name: appUser, Password: l.password}},
		Databases: databases(),
		Conf:      map[string]string{"max_connections": "600", "log_connections": "on"},
		Dir:       l.dir, // So many databases may not fit into the default, which is in memory.
	}))
	l.atClose(l.cluster.Stop)
	for _, n := range l.cluster.Nodes {
		try.To(os.Link(n.LogFile(), filepath.Join(l.dir, "postgresql-"+n.Name+".log"))) // saveLogs finds it there.
	}
	for _, database := range databases() {
		try.To(l.cluster.Primary().ExecIn(ctx, database, "GRANT ALL ON SCHEMA public TO "+appUser, "SET ROLE "+appUser, ledger.Table, pools.Schema))
	}
	try.To(l.cluster.CatchUp(ctx))
}

func (l *lab) hosts() (addrs []string) {
	for _, n := range l.cluster.Nodes {
		addrs = append(addrs, n.Addr())
	}
	return addrs
}

func (l *lab) anyStandby() *pgcluster.Node {
	standbys := l.cluster.Standbys()
	return standbys[l.random.IntN(len(standbys))]
}

// logins counts how often the poolers have logged in to a server, or have tried with a wrong password.
type logins struct {
	catalog int // to check or read a catalog, which members do at intervals
	other   int
}

// countLogins returns those of the whole run so far.
func (l *lab) countLogins() (count logins) {
	for _, n := range l.cluster.Nodes {
		log := n.Log()
		catalog := strings.Count(log, "application_name=fencepost catalog")
		count.catalog += catalog
		// These checks follow the clock, and open no pool's connection.
		checks := strings.Count(log, "application_name=fencepost address check") + strings.Count(log, "application_name=fencepost login check")
		count.other += strings.Count(log, "connection authorized: user="+appUser) - catalog - checks
		count.other += strings.Count(log, "password authentication failed")
	}
	return count
}

func (l *lab) readLedger(ctx context.Context) {
	for place, database := range databases() {
		conn := try.Get(l.cluster.Primary().Connect(ctx, database))
		err := l.record.found.Read(ctx, conn, place, ledger.TableQuery)
		pgcluster.HangUp(conn)
		try.To(err)
	}
}
