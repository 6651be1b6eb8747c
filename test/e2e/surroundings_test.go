package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/internal/wire"
	"fencepost/soak/fleet"
	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
)

// newOpenLab also serves each database of the server under its own name, in that mode.
func newOpenLab(t *testing.T, version, mode string, lines ...string) *lab {
	n, db := newDatabase(t, version)
	every := fmt.Sprintf("[databases.\"*\"]\nshard = \"main\"\npool_mode = %q", mode)
	return &lab{t: t, node: n, db: db, pooler: startPooler(t, settings{host: n.Addr(), dbname: db, lines: lines, sections: every})}
}

func superuserAt(t *testing.T, addr, database string) *raw {
	t.Helper()
	c, err := dial(addr)
	must(t, err)
	t.Cleanup(func() { c.Socket.Close() })
	if got, err := c.startup(version30, "user", pgcluster.Superuser, "database", database); err != nil || !strings.HasSuffix(got, "Z[I]") {
		t.Fatalf("login to %s: %s, %v", database, got, err)
	}
	return c
}

// visit leaves idle connections of the pool and of what listens.
func visit(t *testing.T, at place) {
	t.Helper()
	c := mustLogin(t, at)
	c.does(t, "LISTEN a", "UNLISTEN a")
	c.close()
}

func missing(t *testing.T, at place) {
	t.Helper()
	if c, err := at.login(); err == nil || !strings.Contains(err.Error(), "3D000") {
		t.Errorf("login to %s, which is gone: %v, %v", at.database, c != nil, err)
	}
}

func TestIdleConnectionsMakeWay(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"transaction", "session"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			l := newOpenLab(t, "15", mode, "min_pool_size = 1")
			boss := superuserAt(t, l.pooler.addr, "postgres")
			copied, renamed := l.db+"_copy", l.db+"_renamed"
			visit(t, l.mode(l.db))
			boss.does(t, "CREATE DATABASE "+copied+" TEMPLATE "+l.db)
			visit(t, l.mode(copied))
			missing(t, l.mode(renamed))
			boss.says(t, "1 Z[I]", parse("s", "ALTER DATABASE "+copied+" RENAME TO "+renamed), sync_)
			boss.says(t, "2 C[ALTER DATABASE] Z[I]", bind("", "s"), execute("", 0), sync_)
			missing(t, l.mode(copied))
			visit(t, l.mode(renamed))
			boss.does(t, "DROP DATABASE "+renamed)
			missing(t, l.mode(renamed))
		})
	}
}

// The connection that listens for all cannot log in while DROP DATABASE waits, so the channel of this client never arrives there.
func TestListenerThatHasLeftMakesWay(t *testing.T) {
	t.Parallel()
	l := newOpenLab(t, "15", "transaction")
	boss, copied := superuserAt(t, l.pooler.addr, "postgres"), l.db+"_copy"
	must(t, l.node.Exec(t.Context(), l.node.CreateDatabase(copied)))
	c := mustLogin(t, l.mode(copied))
	c.does(t, "BEGIN", "LISTEN a")
	must(t, boss.send(query("DROP DATABASE "+copied)))
	await(t, "DROP DATABASE has its lock", func() bool {
		return l.value("SELECT count(*)::text FROM pg_locks JOIN pg_database d ON objid = d.oid WHERE mode = 'AccessExclusiveLock' AND datname = '"+copied+"'") == "1"
	})
	c.does(t, "COMMIT")
	c.close()
	boss.hears(t, "DROP DATABASE", "C[DROP DATABASE] Z[I]")
}

// KILL and a statement close the connections of auth_query and of what has listened.
func TestConnectionsBesideThePoolMakeWay(t *testing.T) {
	t.Parallel()
	n, db := newDatabase(t, "15")
	l := &lab{t: t, node: n, db: db, pooler: startPooler(t, settings{host: n.Addr(), dbname: db, lines: []string{`auth_type = "md5"`, `auth_user = "postgres"`},
		sections: "[databases.postgres]\nshard = \"main\"\n[users.postgres]\npassword = \"any\""})}
	run := func(database, user string, statements ...string) {
		conn, err := connect(t.Context(), l.mode(database), user, "any")
		must(t, err)
		defer conn.Close(t.Context())
		for _, sql := range statements {
			must(t, conn.Exec(t.Context(), sql).Close(), sql)
		}
	}
	leaveIdle := func() {
		run("transaction", anyUser, "LISTEN a", "SELECT 1") // the second waits until the channel is handed over
		challenge(t, l.transaction(), "unknown")
		l.eventually(2, "usename = 'postgres' OR application_name = 'fencepost channels' AND query = 'UNLISTEN *'")
	}
	leaveIdle()
	l.command("KILL transaction")
	l.eventually(0, "true")
	l.command("RESUME transaction")
	leaveIdle()
	run("postgres", "postgres", "CREATE DATABASE "+db+"_copy TEMPLATE "+db)
	must(t, n.Exec(t.Context(), "DROP DATABASE "+db+"_copy"))
}

func TestNoLoginToADatabaseDroppedOnTheServer(t *testing.T) {
	t.Parallel()
	l := newOpenLab(t, "15", "transaction")
	copied := l.db + "_copy"
	must(t, l.node.Exec(t.Context(), l.node.CreateDatabase(copied)))
	mustLogin(t, l.mode(copied)).does(t, "SELECT 1")
	must(t, l.node.Exec(t.Context(), "DROP DATABASE "+copied+" (FORCE)"))
	await(t, "the loss is noticed", func() bool {
		return !slices.ContainsFunc(l.rows("SHOW SERVERS"), func(r product.Row) bool { return r["database"] == copied })
	})
	missing(t, l.mode(copied))
}

func TestFleetMakesWay(t *testing.T) {
	t.Parallel()
	l := startFleet(t, fleet.Config{Members: 2, Change: func(_ int, s product.Settings) {
		s["databases"]["*"] = product.Section{"shard": "main", "user": pgcluster.Superuser, "pool_mode": "transaction"}
	}})
	run := func(member int, database, sql string) {
		conn, err := l.Members[member].Connect(t.Context(), database)
		must(t, err)
		defer conn.Close(t.Context())
		_, err = conn.Exec(t.Context(), sql)
		must(t, err, sql)
	}
	run(1, "template1", "SELECT 1")
	run(0, "postgres", "CREATE DATABASE made")
	run(1, "made", "SELECT 1")
	run(0, "postgres", "DROP DATABASE made")
}

func TestNewLoginsSeeNewSettings(t *testing.T) {
	t.Parallel()
	const sees = "SELECT current_setting('TimeZone') || current_setting('work_mem') || current_setting('DateStyle')"
	alter := func(l *lab, zone, memory string) []string {
		return []string{"ALTER DATABASE " + l.db + " SET TimeZone = '" + zone + "'", "ALTER DATABASE " + l.db + " SET DateStyle = 'SQL, DMY'",
			"ALTER ROLE " + anyUser + " IN DATABASE " + l.db + " SET work_mem = '" + memory + "'"}
	}
	for _, mode := range []string{"transaction", "session"} {
		t.Run("through Fencepost, "+mode, func(t *testing.T) {
			t.Parallel()
			l := newOpenLab(t, "18", mode, `catalog_interval = "1h"`)
			visit(t, l.mode(mode))
			boss := superuserAt(t, l.pooler.addr, "postgres")
			boss.does(t, slices.Concat([]string{"BEGIN"}, alter(l, "Asia/Tokyo", "5MB"), []string{"COMMIT"})...)
			c := mustLogin(t, l.mode(mode))
			if told := c.settings(); !strings.Contains(strings.Join(told, " "), "Asia/Tokyo") {
				t.Errorf("told at the login: %v", told)
			}
			c.asks(t, sees, "Asia/Tokyo5MBSQL, DMY")
		})
		t.Run("on the server, "+mode, func(t *testing.T) {
			t.Parallel()
			l := newOpenLab(t, "15", mode, `catalog_interval = "1s"`)
			mustLogin(t, l.mode(mode)).close() // which causes no look
			for _, to := range [][3]string{{"Asia/Tokyo", "5MB", "SELECT 1"}, {"Europe/Oslo", "6MB", "CREATE TABLE t ()"}} {
				l.sql(alter(l, to[0], to[1])...)
				<-time.After(time.Second)
				c := mustLogin(t, l.mode(mode), "DateStyle", "ISO, MDY")
				c.does(t, "BEGIN; "+to[2])
				c.asks(t, sees, to[0]+to[1]+"ISO, MDY")
				c.does(t, "ROLLBACK")
				if told := c.settings(); !strings.Contains(strings.Join(told, " "), to[0]) {
					t.Errorf("told: %v", told)
				}
				c.close()
			}
		})
	}
}

// A listener hears through Fencepost what it hears on the server.
func TestNotificationsAsOnTheServer(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1")
	l.sql(`CREATE FUNCTION leave() RETURNS void LANGUAGE plpgsql AS 'BEGIN UNLISTEN a; END'`)
	latin1 := []string{"client_encoding", "LATIN1"}
	for _, c := range []struct{ params, steps []string }{
		{latin1, []string{"LISTEN a", "LISTEN caf\xe9"}},
		{latin1, []string{"LISTEN a; LISTEN caf\xe9", "UNLISTEN caf\xe9"}},
		{latin1, []string{"LISTEN caf\xe9", "SET client_encoding = 'UTF8'"}},
		{nil, []string{"LISTEN café", "SET client_encoding = 'WIN1252'", "BEGIN", "SELECT 1", "COMMIT"}},
		{[]string{"client_encoding", "GB18030"}, []string{"LISTEN a"}},
		{[]string{"client_encoding", "KOI8R"}, []string{"LISTEN a"}},
		{latin1, []string{"LISTEN a; LISTEN caf\xe9", "SELECT leave()"}},
		{nil, []string{"LISTEN a; LISTEN café", "BEGIN", "SELECT leave()", "COMMIT"}},
		{nil, []string{"LISTEN a; LISTEN café", "BEGIN", "SELECT leave()", "ROLLBACK"}},
		{nil, []string{"LISTEN a; LISTEN café", "BEGIN", "DO 'BEGIN EXECUTE ''UNLISTEN '' || chr(42); END'", "COMMIT"}},
		{nil, []string{"LISTEN a", "SELECT pg_advisory_lock(1)", "SELECT leave()", "SELECT pg_advisory_unlock(1)"}},
	} {
		var got [2]string
		for i, at := range []place{l.direct(), l.transaction()} {
			client := mustLogin(t, at, c.params...)
			client.does(t, append(c.steps, "LISTEN last")...)
			l.sql("NOTIFY a, 'é'", "NOTIFY café, 'ü'", "NOTIFY last")
			heard, err := client.until(func(m soakraw.Message) bool {
				return m.Type == wire.MsgErrorResponse || m.Type == wire.MsgNotificationResponse && strings.HasPrefix(string(m.Body[4:]), "last")
			})
			must(t, err, c.steps)
			got[i] = heard
			client.close()
		}
		same(t, fmt.Sprintf("%q %q", c.params, c.steps), got[1], got[0])
	}
	mustLogin(t, l.transaction()).asks(t, "SELECT count(*) FROM pg_listening_channels()", "0")
}

func TestListenerOutlastsIdleSessionTimeout(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1", `catalog_interval = "1h"`)
	c := mustLogin(t, l.transaction())
	// The pool's connection is opened before the timeout is set, because it has to last until the listener has logged in.
	c.does(t, "SELECT 1")
	l.sql("ALTER ROLE " + anyUser + " IN DATABASE " + l.db + " SET idle_session_timeout = '1500ms'")
	c.does(t, "LISTEN a")
	l.eventually(1, "application_name = 'fencepost channels' AND state = 'idle' AND state_change < now() - interval '2s'")
	l.sql("NOTIFY a, 'still'")
	got, err := c.first("AE")
	check(t, "heard", got, err, "A[a|still]")
}
