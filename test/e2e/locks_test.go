package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
)

const (
	blockingUpdate = "UPDATE stock SET note = 'secret' WHERE id = 1"
	blockingShape  = "update stock set note = ? where id = ?"
)

// lockLab has a table with one row, and a pool of three whose role has no privilege of monitoring.
type lockLab struct {
	*lab
	victims []*raw
}

func newLockLab(t *testing.T, n *pgcluster.Node, s settings) *lockLab {
	db := fmt.Sprintf("locks_%d", databases.Add(1))
	must(t, n.Exec(t.Context(), n.CreateDatabase(db)))
	s.host = n.Addr()
	s.dbname = db
	s.lines = append(s.lines, "default_pool_size = 3", "event_loops = 2")
	l := &lockLab{lab: &lab{t: t, node: n, db: db, pooler: startPooler(t, s)}}
	l.sql("CREATE TABLE stock AS SELECT 1 AS id, '' AS note", "GRANT ALL ON stock TO PUBLIC")
	return l
}

// lockRow leaves a client idle in a transaction that has locked the row.
func (l *lockLab) lockRow(at place) *raw {
	c := mustLogin(l.t, at)
	c.does(l.t, "SET application_name = 'billing'", "BEGIN", blockingUpdate)
	return c
}

// lockRowAsSuperuser is lockRow on the server itself, for a session that the pool's role may not see.
func (l *lockLab) lockRowAsSuperuser() {
	conn := l.admin()
	l.t.Cleanup(func() { conn.Close(l.t.Context()) })
	_, err := conn.Exec(l.t.Context(), "SET application_name = 'billing'; BEGIN; "+blockingUpdate)
	must(l.t, err)
}

// crowd has more clients want the row than the pool has connections.
func (l *lockLab) crowd() {
	for range 4 {
		c := l.patientLogin()
		c.does(l.t, "SET application_name = 'web'")
		l.victims = append(l.victims, c)
	}
	for _, c := range l.victims {
		must(l.t, c.send(query("UPDATE stock SET id = 1")))
	}
}

// says waits until a view of the console has all the parts.
func (l *lockLab) says(show string, parts ...string) {
	l.t.Helper()
	var text string
	err := poll.Eventually(func() (bool, error) {
		text = fmt.Sprint(l.rows(show))
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }), nil
	})
	if err != nil || strings.Contains(text, "secret") {
		l.t.Fatalf("%s should have %q and no constant: %s", show, parts, text)
	}
}

// root waits until the first row blocks all others, and returns it.
func (l *lockLab) root(show string, blocked int) product.Row {
	l.t.Helper()
	var rows []product.Row
	err := poll.Eventually(func() (bool, error) {
		rows = l.rows(show)
		return len(rows) == blocked+1 && rows[0]["blocks"] == fmt.Sprint(blocked), nil
	})
	if err != nil {
		l.t.Fatalf("no root of %d holders: %v", blocked, rows)
	}
	for _, row := range rows[1:] {
		same(l.t, "blocked_by", row["blocked_by"], rows[0]["server_pid"])
	}
	return rows[0]
}

func (l *lockLab) victimsGoOn() {
	l.t.Helper()
	for _, c := range l.victims {
		must(l.t, c.expect("C[UPDATE 1] Z[I]"))
	}
}

// Whoever holds the lock is named in place of those who wait for it, and the command that is offered frees them.
func TestRootOfALockChain(t *testing.T) {
	t.Parallel()
	cases := map[string]func(*testing.T, *pgcluster.Node){
		"same pool": rootInThePool, "prepared": rootIsPrepared, "other role": rootIsHidden,
	}
	named := []string{"18"}
	if !testing.Short() {
		named = append(named, "12")
		cases["other pool"] = rootIsSlowInAnotherPool
		cases["outside"] = rootBypassesFencepost
		cases["monitor"] = rootIsSeenByTheMonitor
		cases["other member"] = rootOfAnotherMember
		cases["no login"] = rootCannotBeFound
	}
	for _, version := range versions(t, named...) {
		options := serverOptions(version)
		options.Conf["max_prepared_transactions"] = "4"
		cluster, err := pgcluster.Start(t.Context(), options)
		must(t, err)
		t.Cleanup(func() { should(t, cluster.Stop()) })
		for name, run := range cases {
			t.Run(version+"/"+name, func(t *testing.T) {
				t.Parallel()
				run(t, cluster.Primary())
			})
		}
	}
}

func rootInThePool(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, settings{})
	l.lockRow(l.transaction())
	l.crowd()
	root := l.root("SHOW HOLDERS", 2)
	same(t, "the root's statement", root["query"], blockingShape)
	l.says("SHOW EXPLANATIONS", "wait for a lock", `application "billing"`, "idle in transaction", "KILL_CLIENT "+root["client_id"])
	l.says("SHOW WAITERS", "application_name:web", "update stock set id = ?")
	await(t, "the page has the command", func() bool { return strings.Contains(l.pooler.statusPage(t), root["end_with"]) })
	leadsWith(t, l.pooler.Fencepost, `Clients of database transaction wait for a lock held by the application "billing"`)
	l.command(root["end_with"])
	l.victimsGoOn()
}

func rootIsSlowInAnotherPool(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, settings{lines: []string{"track_queries = false"}})
	must(t, l.lockRow(l.session()).send(query("SELECT pg_sleep(600)")))
	l.crowd()
	l.says("SHOW EXPLANATIONS", "database session", "running a slow query", "Let the blocker finish")
	l.command(l.root("SHOW HOLDERS", 3)["end_with"])
	l.victimsGoOn()
}

func rootBypassesFencepost(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, settings{})
	l.lockRow(l.direct())
	l.crowd()
	l.says("SHOW EXPLANATIONS", "does not come through this Fencepost", "idle in transaction")
	l.says("SHOW HOLDERS", "origin:server", blockingShape)
	l.sql(l.root("SHOW HOLDERS", 3)["end_with"])
	l.victimsGoOn()
}

func rootIsHidden(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, settings{})
	l.lockRowAsSuperuser()
	l.crowd()
	l.says("SHOW EXPLANATIONS", `application "billing"`, "pg_monitor", "FROM pg_stat_activity")
	root := l.root("SHOW HOLDERS", 3)
	same(t, "the root's state", root["state"], "unknown")
	l.sql(root["end_with"])
	l.victimsGoOn()
}

func rootIsSeenByTheMonitor(t *testing.T, n *pgcluster.Node) {
	must(t, n.Exec(t.Context(), "CREATE ROLE watcher LOGIN IN ROLE pg_monitor"))
	l := newLockLab(t, n, settings{shard: fmt.Sprintf("hosts = [%q]\nmonitor_user = \"watcher\"\nmonitor_password = \"w\"", n.Addr())})
	l.lockRowAsSuperuser()
	l.crowd()
	l.says("SHOW HOLDERS", "state:idle in transaction", blockingShape)
}

func rootIsPrepared(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, settings{})
	l.sql("BEGIN", "LOCK stock IN ROW SHARE MODE", "PREPARE TRANSACTION 'harmless'")
	l.sql("BEGIN", "LOCK stock IN SHARE MODE", "PREPARE TRANSACTION 'order 7'")
	l.crowd()
	l.says("SHOW EXPLANATIONS", "a prepared transaction", "transaction manager")
	root := l.root("SHOW HOLDERS", 3)
	same(t, "the root", root["query"], "prepare transaction 'order 7'")
	same(t, "its command", root["end_with"], "NULL")
	l.sql("COMMIT PREPARED 'order 7'")
	l.victimsGoOn()

	l.sql("BEGIN", blockingUpdate, "PREPARE TRANSACTION 'order 8'")
	must(t, l.victims[0].send(query("DELETE FROM stock")))
	l.says("SHOW HOLDERS", "'order 8'")
}

func rootOfAnotherMember(t *testing.T, n *pgcluster.Node) {
	binds := []string{freeAddr(t), freeAddr(t)}
	section := func(i int) string {
		return fmt.Sprintf("[fleet]\nname = \"test\"\nmember = \"m%d\"\npeer_id = %[1]d\nbind = %q\njoin = [%q]\nfleet_join_wait = \"100ms\"\n", i+1, binds[i], binds[0])
	}
	l := newLockLab(t, n, settings{sections: section(0)})
	other := &lab{t: t, node: n, db: l.db, pooler: startPooler(t, settings{host: n.Addr(), dbname: l.db, sections: section(1)})}
	l.lockRow(other.transaction())
	kill := "KILL_CLIENT " + other.rows("SHOW HOLDERS")[0]["client_id"]
	l.crowd()
	l.says("SHOW EXPLANATIONS", kill+"; on the console of member m2")
	same(t, "the root's client_id on the wrong member", l.root("SHOW HOLDERS", 3)["client_id"], "NULL")
	l.says("SHOW HOLDERS FLEET", "end_with:on member m2: "+kill)
	l.root("SHOW HOLDERS FLEET", 3)
	other.command(kill)
	l.victimsGoOn()
}

func rootCannotBeFound(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, settings{})
	l.lockRow(l.direct())
	l.crowd()
	l.eventually(3, "wait_event_type = 'Lock'")
	l.sql("ALTER DATABASE " + l.db + " CONNECTION LIMIT 1")
	l.says("SHOW EXPLANATIONS", "slow or wait for a lock", "too many connections", "pg_blocking_pids")
}

// The log's one line of the minute names the blocker. The test is timed, because the line waits only so long for the server.
func TestTimedLogNamesTheBlocker(t *testing.T) {
	l := &lockLab{lab: newLab(t, "18", "default_pool_size = 3")}
	l.sql("CREATE TABLE stock AS SELECT 1 AS id, '' AS note", "GRANT ALL ON stock TO PUBLIC")
	l.lockRow(l.transaction())
	l.crowd()
	line := l.names("lock", "wait for a lock")
	if !strings.Contains(line, `"blocker_query":"`+blockingShape) || !strings.Contains(line, "KILL_CLIENT") {
		t.Errorf("the log: %s", line)
	}
}
