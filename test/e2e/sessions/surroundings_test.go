package sessions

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
	. "fencepost/test/e2e"
)

func superuserAt(t *testing.T, addr, database string) *Raw {
	t.Helper()
	c, err := Dial(addr)
	Must(t, err)
	t.Cleanup(func() { c.Socket.Close() })
	if got, err := c.Startup(Version30, "user", pgcluster.Superuser, "database", database); err != nil || !strings.HasSuffix(got, "Z[I]") {
		t.Fatalf("login to %s: %s, %v", database, got, err)
	}
	return c
}

// visit leaves idle connections of the pool and of what listens.
func visit(t *testing.T, at Place) {
	t.Helper()
	c := MustLogin(t, at)
	c.Does(t, "LISTEN a", "UNLISTEN a")
	c.Terminate()
}

func missing(t *testing.T, at Place) {
	t.Helper()
	if c, err := at.Login(); err == nil || !strings.Contains(err.Error(), "3D000") {
		t.Errorf("login to %s, which is gone: %v, %v", at.Database, c != nil, err)
	}
}

func TestIdleConnectionsMakeWay(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"transaction", "session"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			l := NewOpenLab(t, "15", mode, "min_pool_size = 1")
			boss := superuserAt(t, l.Pooler.Addr, "postgres")
			copied, renamed := l.DB+"_copy", l.DB+"_renamed"
			visit(t, l.Mode(l.DB))
			boss.Does(t, "CREATE DATABASE "+copied+" TEMPLATE "+l.DB)
			visit(t, l.Mode(copied))
			missing(t, l.Mode(renamed))
			boss.Says(t, "1 Z[I]", Parse("s", "ALTER DATABASE "+copied+" RENAME TO "+renamed), Sync)
			boss.Says(t, "2 C[ALTER DATABASE] Z[I]", Bind("", "s"), Execute("", 0), Sync)
			missing(t, l.Mode(copied))
			visit(t, l.Mode(renamed))
			boss.Does(t, "DROP DATABASE "+renamed)
			missing(t, l.Mode(renamed))
		})
	}
}

// The connection that listens for all cannot log in while DROP DATABASE waits, so the channel of this client never arrives there.
func TestListenerThatHasLeftMakesWay(t *testing.T) {
	t.Parallel()
	l := NewOpenLab(t, "15", "transaction")
	boss, copied := superuserAt(t, l.Pooler.Addr, "postgres"), l.DB+"_copy"
	Must(t, l.Node.Exec(t.Context(), l.Node.CreateDatabase(copied)))
	c := MustLogin(t, l.Mode(copied))
	c.Does(t, "BEGIN", "LISTEN a")
	Must(t, boss.Send(Query("DROP DATABASE "+copied)))
	Await(t, "DROP DATABASE has its lock", func() bool {
		return l.Value("SELECT count(*)::text FROM pg_locks JOIN pg_database d ON objid = d.oid WHERE mode = 'AccessExclusiveLock' AND datname = '"+copied+"'") == "1"
	})
	c.Does(t, "COMMIT")
	c.Terminate()
	boss.Hears(t, "DROP DATABASE", "C[DROP DATABASE] Z[I]")
}

// KILL and a statement close the connections of auth_query and of what has listened.
func TestConnectionsBesideThePoolMakeWay(t *testing.T) {
	t.Parallel()
	n, db := NewDatabase(t, "15")
	l := &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: []string{`auth_type = "md5"`, `auth_user = "postgres"`},
		Sections: "[databases.postgres]\nshard = \"main\"\n[users.postgres]\npassword = \"any\""})}
	run := func(database, user string, statements ...string) {
		conn, err := Connect(t.Context(), l.Mode(database), user, "any")
		Must(t, err)
		defer conn.Close(t.Context())
		for _, sql := range statements {
			Must(t, conn.Exec(t.Context(), sql).Close(), sql)
		}
	}
	leaveIdle := func() {
		run("transaction", AnyUser, "LISTEN a", "SELECT 1") // the second waits until the channel is handed over
		Challenge(t, l.Transaction(), "unknown")
		l.Eventually(2, "usename = 'postgres' OR application_name = 'fencepost channels' AND query = 'UNLISTEN *'")
	}
	leaveIdle()
	l.Command("KILL transaction")
	l.Eventually(0, "true")
	l.Command("RESUME transaction")
	leaveIdle()
	run("postgres", "postgres", "CREATE DATABASE "+db+"_copy TEMPLATE "+db)
	Must(t, n.Exec(t.Context(), "DROP DATABASE "+db+"_copy"))
}

func TestNoLoginToADatabaseDroppedOnTheServer(t *testing.T) {
	t.Parallel()
	l := NewOpenLab(t, "15", "transaction")
	copied := l.DB + "_copy"
	Must(t, l.Node.Exec(t.Context(), l.Node.CreateDatabase(copied)))
	MustLogin(t, l.Mode(copied)).Does(t, "SELECT 1")
	Must(t, l.Node.Exec(t.Context(), "DROP DATABASE "+copied+" (FORCE)"))
	Await(t, "the loss is noticed", func() bool {
		return !slices.ContainsFunc(l.Rows("SHOW SERVERS"), func(r product.Row) bool { return r["database"] == copied })
	})
	missing(t, l.Mode(copied))
}

func TestFleetMakesWay(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, Change: func(_ int, s product.Settings) {
		s["databases"]["*"] = product.Section{"shard": "main", "user": pgcluster.Superuser, "pool_mode": "transaction"}
	}})
	run := func(member int, database, sql string) {
		conn, err := l.Members[member].Connect(t.Context(), database)
		Must(t, err)
		defer conn.Close(t.Context())
		_, err = conn.Exec(t.Context(), sql)
		Must(t, err, sql)
	}
	run(1, "template1", "SELECT 1")
	run(0, "postgres", "CREATE DATABASE made")
	run(1, "made", "SELECT 1")
	run(0, "postgres", "DROP DATABASE made")
}

func TestNewLoginsSeeNewSettings(t *testing.T) {
	t.Parallel()
	const sees = "SELECT current_setting('TimeZone') || current_setting('work_mem') || current_setting('DateStyle')"
	alter := func(l *Lab, zone, memory string) []string {
		return []string{"ALTER DATABASE " + l.DB + " SET TimeZone = '" + zone + "'", "ALTER DATABASE " + l.DB + " SET DateStyle = 'SQL, DMY'",
			"ALTER ROLE " + AnyUser + " IN DATABASE " + l.DB + " SET work_mem = '" + memory + "'"}
	}
	for _, mode := range []string{"transaction", "session"} {
		t.Run("through Fencepost, "+mode, func(t *testing.T) {
			t.Parallel()
			l := NewOpenLab(t, "18", mode, `catalog_interval = "1h"`)
			visit(t, l.Mode(mode))
			boss := superuserAt(t, l.Pooler.Addr, "postgres")
			boss.Does(t, slices.Concat([]string{"BEGIN"}, alter(l, "Asia/Tokyo", "5MB"), []string{"COMMIT"})...)
			c := MustLogin(t, l.Mode(mode))
			if told := c.Settings(); !strings.Contains(strings.Join(told, " "), "Asia/Tokyo") {
				t.Errorf("told at the login: %v", told)
			}
			c.Asks(t, sees, "Asia/Tokyo5MBSQL, DMY")
		})
		t.Run("on the server, "+mode, func(t *testing.T) {
			t.Parallel()
			l := NewOpenLab(t, "15", mode, `catalog_interval = "1s"`)
			MustLogin(t, l.Mode(mode)).Terminate() // which causes no look
			for _, to := range [][3]string{{"Asia/Tokyo", "5MB", "SELECT 1"}, {"Europe/Oslo", "6MB", "CREATE TABLE t ()"}} {
				l.SQL(alter(l, to[0], to[1])...)
				<-time.After(time.Second)
				c := MustLogin(t, l.Mode(mode), "DateStyle", "ISO, MDY")
				c.Does(t, "BEGIN; "+to[2])
				c.Asks(t, sees, to[0]+to[1]+"ISO, MDY")
				c.Does(t, "ROLLBACK")
				if told := c.Settings(); !strings.Contains(strings.Join(told, " "), to[0]) {
					t.Errorf("told: %v", told)
				}
				c.Terminate()
			}
		})
	}
}

// A listener hears through Fencepost what it hears on the server.
func TestNotificationsAsOnTheServer(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	l.SQL(`CREATE FUNCTION leave() RETURNS void LANGUAGE plpgsql AS 'BEGIN UNLISTEN a; END'`)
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
		for i, at := range []Place{l.Direct(), l.Transaction()} {
			client := MustLogin(t, at, c.params...)
			client.Does(t, append(c.steps, "LISTEN last")...)
			l.SQL("NOTIFY a, 'é'", "NOTIFY café, 'ü'", "NOTIFY last")
			heard, err := client.Until(func(m soakraw.Message) bool {
				return m.Type == wire.MsgErrorResponse || m.Type == wire.MsgNotificationResponse && strings.HasPrefix(string(m.Body[4:]), "last")
			})
			Must(t, err, c.steps)
			got[i] = heard
			client.Terminate()
		}
		Same(t, fmt.Sprintf("%q %q", c.params, c.steps), got[1], got[0])
	}
	MustLogin(t, l.Transaction()).Asks(t, "SELECT count(*) FROM pg_listening_channels()", "0")
}

func TestListenerOutlastsIdleSessionTimeout(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", `catalog_interval = "1h"`)
	c := MustLogin(t, l.Transaction())
	// The pool's connection is opened before the timeout is set, because it has to last until the listener has logged in.
	c.Does(t, "SELECT 1")
	l.SQL("ALTER ROLE " + AnyUser + " IN DATABASE " + l.DB + " SET idle_session_timeout = '1500ms'")
	c.Does(t, "LISTEN a")
	l.Eventually(1, "application_name = 'fencepost channels' AND state = 'idle' AND state_change < now() - interval '2s'")
	l.SQL("NOTIFY a, 'still'")
	got, err := c.First("AE")
	Check(t, "heard", got, err, "A[a|still]")
}
