package operations

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

const (
	blockingUpdate = "UPDATE stock SET note = 'secret' WHERE id = 1"
	blockingShape  = "update stock set note = ? where id = ?"
)

// lockLab has a table with one row, and a pool of three whose role has no privilege of monitoring.
type lockLab struct {
	*Lab
	victims []*Raw
}

func newLockLab(t *testing.T, n *pgcluster.Node, s Settings) *lockLab {
	db := fmt.Sprintf("locks_%d", Databases.Add(1))
	Must(t, n.Exec(t.Context(), n.CreateDatabase(db)))
	s.Host = n.Addr()
	s.DBName = db
	s.Lines = append(s.Lines, "default_pool_size = 3", "event_loops = 2")
	l := &lockLab{Lab: &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, s)}}
	l.SQL("CREATE TABLE stock AS SELECT 1 AS id, '' AS note", "GRANT ALL ON stock TO PUBLIC")
	return l
}

// lockRow leaves a client idle in a transaction that has locked the row.
func (l *lockLab) lockRow(at Place) *Raw {
	c := MustLogin(l.T, at)
	c.Does(l.T, "SET application_name = 'billing'", "BEGIN", blockingUpdate)
	return c
}

// lockRowAsSuperuser is lockRow on the server itself, for a session that the pool's role may not see.
func (l *lockLab) lockRowAsSuperuser() {
	conn := l.Admin()
	l.T.Cleanup(func() { conn.Close(l.T.Context()) })
	_, err := conn.Exec(l.T.Context(), "SET application_name = 'billing'; BEGIN; "+blockingUpdate)
	Must(l.T, err)
}

// crowd has more clients want the row than the pool has connections.
func (l *lockLab) crowd() {
	for range 4 {
		c := l.PatientLogin()
		c.Does(l.T, "SET application_name = 'web'")
		l.victims = append(l.victims, c)
	}
	for _, c := range l.victims {
		Must(l.T, c.Send(Query("UPDATE stock SET id = 1")))
	}
}

// says waits until a view of the console has all the parts.
func (l *lockLab) says(show string, parts ...string) {
	l.T.Helper()
	var text string
	err := poll.Eventually(func() (bool, error) {
		text = fmt.Sprint(l.Rows(show))
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }), nil
	})
	if err != nil || strings.Contains(text, "secret") {
		l.T.Fatalf("%s should have %q and no constant: %s", show, parts, text)
	}
}

// root waits until the first row blocks all others, and returns it.
func (l *lockLab) root(show string, blocked int) product.Row {
	l.T.Helper()
	var rows []product.Row
	err := poll.Eventually(func() (bool, error) {
		rows = l.Rows(show)
		return len(rows) == blocked+1 && rows[0]["blocks"] == fmt.Sprint(blocked), nil
	})
	if err != nil {
		l.T.Fatalf("no root of %d holders: %v", blocked, rows)
	}
	for _, row := range rows[1:] {
		Same(l.T, "blocked_by", row["blocked_by"], rows[0]["server_pid"])
	}
	return rows[0]
}

func (l *lockLab) victimsGoOn() {
	l.T.Helper()
	for _, c := range l.victims {
		Must(l.T, c.Expect("C[UPDATE 1] Z[I]"))
	}
}

// Whoever holds the lock is named in place of those who wait for it, and the command that is offered frees them.
func TestRootOfALockChain(t *testing.T) {
	t.Parallel()
	cases := map[string]func(*testing.T, *pgcluster.Node){
		"same pool":    rootInThePool,
		"prepared":     rootIsPrepared,
		"other role":   rootIsHidden,
		"other pool":   rootIsSlowInAnotherPool,
		"outside":      rootBypassesFencepost,
		"monitor":      rootIsSeenByTheMonitor,
		"other member": rootOfAnotherMember,
		"no login":     rootCannotBeFound,

		"queue behind a backup":   queueBehindABackup,
		"queue without pg_locks":  queueWithoutPgLocks,
		"queue in the pool":       queueInThePool,
		"queue of another member": queueOfAnotherMember,
		"queue of a view":         queueOfAView,
		"queue that is no cause":  queueIsNotTheCause,
	}
	for _, version := range Versions(t, "18", "12") {
		options := ServerOptions(version)
		options.Conf["max_prepared_transactions"] = "4"
		cluster, err := pgcluster.Start(t.Context(), options)
		Must(t, err)
		t.Cleanup(func() { Should(t, cluster.Stop()) })
		for name, run := range cases {
			t.Run(version+"/"+name, func(t *testing.T) {
				t.Parallel()
				run(t, cluster.Primary())
			})
		}
	}
}

func rootInThePool(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, Settings{})
	l.lockRow(l.Transaction())
	l.crowd()
	root := l.root("SHOW HOLDERS", 2)
	Same(t, "the root's statement", root["query"], blockingShape)
	l.says("SHOW EXPLANATIONS", "wait for a lock", `application "billing"`, "idle in transaction", "KILL_CLIENT "+root["client_id"])
	l.says("SHOW WAITERS", "application_name:web", "update stock set id = ?")
	Await(t, "the page has the command", func() bool { return strings.Contains(statusPage(l.Pooler, t), root["end_with"]) })
	LeadsWith(t, l.Pooler.Fencepost, `Clients of database transaction wait for a lock held by the application "billing"`)
	l.Command(root["end_with"])
	l.victimsGoOn()
}

func rootIsSlowInAnotherPool(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, Settings{Lines: []string{"track_queries = false"}})
	Must(t, l.lockRow(l.Session()).Send(Query("SELECT pg_sleep(600)")))
	l.crowd()
	l.says("SHOW EXPLANATIONS", "database session", "running a slow query", "Let the blocker finish")
	l.Command(l.root("SHOW HOLDERS", 3)["end_with"])
	l.victimsGoOn()
}

func rootBypassesFencepost(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, Settings{})
	l.lockRow(l.Direct())
	l.crowd()
	l.says("SHOW EXPLANATIONS", "does not come through this Fencepost", "idle in transaction")
	l.says("SHOW HOLDERS", "origin:server", blockingShape)
	l.SQL(l.root("SHOW HOLDERS", 3)["end_with"])
	l.victimsGoOn()
}

func rootIsHidden(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, Settings{})
	l.lockRowAsSuperuser()
	l.crowd()
	l.says("SHOW EXPLANATIONS", `application "billing"`, "pg_monitor", "FROM pg_stat_activity")
	root := l.root("SHOW HOLDERS", 3)
	Same(t, "the root's state", root["state"], "unknown")
	l.SQL(root["end_with"])
	l.victimsGoOn()
}

func rootIsSeenByTheMonitor(t *testing.T, n *pgcluster.Node) {
	Must(t, n.Exec(t.Context(), "CREATE ROLE watcher LOGIN IN ROLE pg_monitor"))
	l := newLockLab(t, n, Settings{Shard: fmt.Sprintf("hosts = [%q]\nmonitor_user = \"watcher\"\nmonitor_password = \"w\"", n.Addr())})
	l.lockRowAsSuperuser()
	l.crowd()
	l.says("SHOW HOLDERS", "state:idle in transaction", blockingShape)
}

func rootIsPrepared(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, Settings{})
	l.SQL("BEGIN", "LOCK stock IN ROW SHARE MODE", "PREPARE TRANSACTION 'harmless'")
	l.SQL("BEGIN", "LOCK stock IN SHARE MODE", "PREPARE TRANSACTION 'order 7'")
	l.crowd()
	l.says("SHOW EXPLANATIONS", "a prepared transaction", "transaction manager")
	root := l.root("SHOW HOLDERS", 3)
	Same(t, "the root", root["query"], "prepare transaction 'order 7'")
	Same(t, "its command", root["end_with"], "NULL")
	l.SQL("COMMIT PREPARED 'order 7'")
	l.victimsGoOn()

	l.SQL("BEGIN", blockingUpdate, "PREPARE TRANSACTION 'order 8'")
	Must(t, l.victims[0].Send(Query("DELETE FROM stock")))
	l.says("SHOW HOLDERS", "'order 8'")
}

// newLockFleet returns the members m1 and m2.
func newLockFleet(t *testing.T, n *pgcluster.Node) (*lockLab, *Lab) {
	binds := []string{FreeAddr(t), FreeAddr(t)}
	section := func(i int) string {
		return fmt.Sprintf("[fleet]\nsecret_key = 'c2l4dGVlbiBieXRlcyBvaw=='\nname = \"test\"\nmember = \"m%d\"\npeer_id = %[1]d\nbind = %q\njoin = [%q]\nfleet_join_wait = \"100ms\"\n", i+1, binds[i], binds[0])
	}
	l := newLockLab(t, n, Settings{Sections: section(0)})
	other := &Lab{T: t, Node: n, DB: l.DB, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: l.DB, Sections: section(1)})}
	return l, other
}

func rootOfAnotherMember(t *testing.T, n *pgcluster.Node) {
	l, other := newLockFleet(t, n)
	l.lockRow(other.Transaction())
	kill := "KILL_CLIENT " + other.Rows("SHOW HOLDERS")[0]["client_id"]
	l.crowd()
	l.says("SHOW EXPLANATIONS", kill+"; on the console of member m2")
	Same(t, "the root's client_id on the wrong member", l.root("SHOW HOLDERS", 3)["client_id"], "NULL")
	l.says("SHOW HOLDERS FLEET", "end_with:on member m2: "+kill)
	l.root("SHOW HOLDERS FLEET", 3)
	other.Command(kill)
	l.victimsGoOn()
}

func rootCannotBeFound(t *testing.T, n *pgcluster.Node) {
	l := newLockLab(t, n, Settings{})
	l.lockRow(l.Direct())
	l.crowd()
	l.Eventually(3, "wait_event_type = 'Lock'")
	l.SQL("ALTER DATABASE " + l.DB + " CONNECTION LIMIT 1")
	l.says("SHOW EXPLANATIONS", "slow or wait for a lock", "too many connections", "pg_blocking_pids")
}

// The log's one line of the minute names the blocker. The test is timed, because the line waits only so long for the server.
func TestTimedLogNamesTheBlocker(t *testing.T) {
	l := &lockLab{Lab: NewLab(t, "18", "default_pool_size = 3")}
	l.SQL("CREATE TABLE stock AS SELECT 1 AS id, '' AS note", "GRANT ALL ON stock TO PUBLIC")
	l.lockRow(l.Transaction())
	l.crowd()
	line := names(l.Lab, "lock", "wait for a lock")
	if !strings.Contains(line, `"blocker_query":"`+blockingShape) || !strings.Contains(line, "KILL_CLIENT") {
		t.Errorf("the log: %s", line)
	}
}

// Each client's transaction is old when it gets the row, because it has waited. The test is timed, because each turn must stay short.
func TestTimedHotRowHasNoBlocker(t *testing.T) {
	const clients, turns = 8, 20
	for name, size := range map[string]int{"full pool": clients - 2, "pool with room": clients + 2} {
		t.Run(name, func(t *testing.T) {
			l := &lockLab{Lab: NewLab(t, "18", fmt.Sprint("default_pool_size = ", size))}
			l.SQL("CREATE TABLE stock AS SELECT 1 AS id", "GRANT ALL ON stock TO PUBLIC")
			for range clients {
				l.victims = append(l.victims, l.PatientLogin())
			}
			for range turns {
				for _, c := range l.victims {
					Must(t, c.Send(Query("BEGIN; SELECT FROM stock FOR UPDATE; SELECT pg_sleep(0.7); COMMIT")))
				}
			}
			l.Eventually(1, "wait_event = 'PgSleep' AND clock_timestamp() - xact_start > '1.4s'")
			text := fmt.Sprint(l.Rows("SHOW EXPLANATIONS"))
			Mentions(t, "the explanation", text, "No single transaction", "hold its locks for a shorter time")
			Same(t, "it blames a client", strings.Contains(text, "KILL_CLIENT"), false)
		})
	}
}

// The page cannot wait until a busy root has been watched, and explain can. The test is timed, because both wait only so long.
func TestTimedFirstCheckOfABusyBlocker(t *testing.T) {
	l := &lockLab{Lab: NewLab(t, "18")}
	l.SQL("CREATE TABLE stock AS SELECT 1 AS id, '' AS note", "GRANT ALL ON stock TO PUBLIC")
	Must(t, l.lockRow(l.Transaction()).Send(Query("SELECT pg_sleep(600)")))
	Must(t, l.PatientLogin().Send(Query("UPDATE stock SET id = 1")))
	l.Eventually(1, "wait_event_type = 'Lock' AND clock_timestamp() - query_start > '1.1s'")
	page, err := l.Pooler.Get(t.Context(), "/")
	Must(t, err)
	Mentions(t, "the page", page, "wait for a lock")
	Same(t, "the page blames a client", strings.Contains(page, "KILL_CLIENT"), false)
	Mentions(t, "the explanation", fmt.Sprint(l.Rows("SHOW EXPLANATIONS")), `application "billing"`, "KILL_CLIENT")
}
