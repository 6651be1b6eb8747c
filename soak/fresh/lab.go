package fresh

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

const (
	database = "soak"
	user     = "client"
	watcher  = "watcher"
	poolSize = 16
	// patient ends the names of the members' databases that have a long reads_wait.
	patient = "_patient"
)

// lab is a primary, two standbys, and a fleet of two in front of them.
type lab struct {
	Options
	dir     string
	cluster *pgcluster.Cluster
	members []*product.Fencepost
	account account
}

func (l *lab) start(ctx context.Context) (err error) {
	defer try.Catch(&err)
	l.dir = try.Get(program.Folder("", "fencepost-fresh", nil))
	binary := try.Get(product.Build(ctx, l.Binary, l.dir))
	l.cluster = try.Get(pgcluster.Start(ctx, pgcluster.Options{Version: l.PostgreSQL, Standbys: 2, Databases: []string{database},
		Roles: []pgcluster.Role{{Name: user}, {Name: watcher, Attributes: "IN ROLE pg_read_all_stats"}},
		Conf: map[string]string{"max_connections": "300", "autovacuum": "off", "shared_preload_libraries": "pg_stat_statements",
			"pg_stat_statements.save": "off", "pg_stat_statements.track_utility": "off"}}))
	l.account = account{cluster: l.cluster}
	try.To(l.cluster.Primary().Exec(ctx, "CREATE EXTENSION pg_stat_statements"))
	try.To(l.cluster.Primary().ExecIn(ctx, database,
		"CREATE TABLE counters (id int PRIMARY KEY, n bigint NOT NULL) WITH (fillfactor = 10)",
		ledger.Table,
		"CREATE TABLE ballast (v int NOT NULL)",
		"GRANT ALL ON counters, ledger, ballast TO "+user))
	try.To(l.cluster.CatchUp(ctx))
	binds := make([]string, 2)
	for i := range binds {
		binds[i], _, err = pgcluster.FreeAddr()
		try.To(err)
	}
	for i := range binds {
		name := fmt.Sprint("m", i+1)
		dir := filepath.Join(l.dir, name)
		try.To(os.Mkdir(dir, 0o700))
		l.members = append(l.members, try.Get(product.Lay(product.Config{Name: name, Program: binary, Dir: dir, Session: true, Settings: try.Get(l.settings(name, i, binds))})))
	}
	return product.StartAll(ctx, l.members)
}

func (l *lab) settings(name string, i int, binds []string) (product.Settings, error) {
	var hosts []string
	for _, n := range l.cluster.Nodes {
		hosts = append(hosts, n.Addr())
	}
	s := product.Settings{
		"fencepost": {"auth_type": "trust", "admin_users": []string{user}, "pool_mode": "transaction", "default_pool_size": poolSize, "event_loops": l.Loops,
			"max_client_conn": 3 * maxClients, "log_connections": false, "log_disconnections": false, "log_format": "json"},
		"fleet":     product.FleetSection("fresh", name, i+1, len(binds), binds[i], binds),
		"shards":    {"main": product.Section{"hosts": hosts, "monitor_user": watcher, "monitor_password": "any", "on_promotion": "follow"}},
		"users":     {user: product.Section{"password": "any"}},
		"databases": {},
	}
	for _, arm := range []string{armFresh, armLagging, armPrimary} {
		s["databases"][arm] = product.Section{"shard": "main", "dbname": database, "reads": arm}
		s["databases"][arm+patient] = product.Section{"shard": "main", "dbname": database, "reads": arm, "reads_wait": "2s"}
	}
	return s, s.Add("[fencepost]\n" + strings.Join(l.Set, "\n"))
}

// reset empties the tables, and returns when the standbys have replayed that and the servers' account is at zero.
func (l *lab) reset(ctx context.Context) (err error) {
	defer try.Catch(&err)
	// A round that has used another arm leaves its server connections behind.
	for _, m := range l.members {
		try.Get(m.Console(ctx, "RECONNECT"))
	}
	try.To(l.cluster.Primary().ExecIn(ctx, database, "TRUNCATE counters, ledger",
		fmt.Sprintf("INSERT INTO counters SELECT id, 0 FROM generate_series(0, %d) id", l.Clients-1)))
	try.To(l.whole(ctx))
	_, err = l.account.take(ctx)
	return err
}

// wholeLimit bounds the wait for servers and members after a scene.
const wholeLimit = time.Minute

// whole waits until the standbys stream and every member has elected the primary and leads a client to a standby.
func (l *lab) whole(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, wholeLimit)
	defer cancel()
	if err := l.cluster.CatchUp(ctx); err != nil {
		return err
	}
	for _, m := range l.members {
		var row product.Row
		err := poll.Until(ctx, 50*time.Millisecond, func() (_ bool, err error) {
			row, err = m.Shard(ctx)
			return row["elected"] == l.cluster.Primary().Addr() && leadsToStandby(ctx, m), err
		})
		if err != nil {
			return fmt.Errorf("%s does not find the primary %s and a standby (%v): %w", m.Name, l.cluster.Primary().Addr(), row, err)
		}
	}
	return nil
}

func leadsToStandby(ctx context.Context, m *product.Fencepost) (standby bool) {
	s := pgcluster.Session{URL: url(m.Addr, armPrimary) + "&fencepost.target=prefer-standby"}
	defer s.Close()
	return s.QueryRow(ctx, "SELECT pg_is_in_recovery()", &standby) == nil && standby
}

func url(addr, database string) string {
	return fmt.Sprintf("postgres://%s@%s/%s?sslmode=disable&connect_timeout=10", user, addr, database)
}

// reasons are why reads have stayed on the primary so far, by the members' word. They explain a low share, and judge nothing.
func (l *lab) reasons(ctx context.Context) (map[string]float64, error) {
	all := map[string]float64{}
	for _, m := range l.members {
		metrics, err := m.Metrics(ctx)
		if err != nil {
			return nil, err
		}
		for reason, n := range metrics.By("fencepost_pool_primary_reads_total", "reason") {
			all[reason] += n
		}
	}
	delete(all, "writes")  // the clients' writes begin with WITH, and so count there
	delete(all, "comment") // the rechecks ask for the primary
	return all, nil
}

// sayReasons prints those since before.
func (l *lab) sayReasons(ctx context.Context, before map[string]float64) error {
	now, err := l.reasons(ctx)
	for reason := range now {
		if now[reason] -= before[reason]; now[reason] <= 0 {
			delete(now, reason)
		}
	}
	if len(now) > 0 {
		l.say("    on the primary, say the members: %s", figures.Ranking(now, "%s ×%.0f"))
	}
	return err
}

// survivors are the writes that the primary has.
func (l *lab) survivors(ctx context.Context) (_ ledger.Found, err error) {
	defer try.Catch(&err)
	conn := try.Get(l.cluster.Primary().Connect(ctx, database))
	defer pgcluster.HangUp(conn)
	found := ledger.Found{}
	return found, found.Read(ctx, conn, 0, ledger.TableQuery)
}

// close ends everything. The error has what the members logged as errors.
func (l *lab) close() (err error) {
	for _, m := range l.members {
		err = errors.Join(err, m.End(), figures.Save(l.OutDir, "fresh-"+m.Name+".log", []byte(m.Log())))
	}
	if l.cluster != nil {
		err = errors.Join(err, l.cluster.Stop())
	}
	return errors.Join(err, os.RemoveAll(l.dir))
}
