package pooling

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// places is how many connections the servers of these tests admit. The pools want more.
const places = 4

// lookUpUsers has every user who is not in the settings looked up. The query waits while the test holds its lock.
var lookUpUsers = []string{`auth_type = "password"`, `auth_user = "` + AnyUser + `"`, `server_login_retry = "100ms"`, `client_login_timeout = "1h"`,
	`auth_query = "SELECT $1::text, 'secret' FROM pg_advisory_xact_lock_shared(1)"`}

// logInByLookup logs in as a user whom only auth_query knows, and runs a query. All pools log in as AnyUser.
func logInByLookup(l *Lab) error {
	ctx, cancel := context.WithTimeout(l.T.Context(), poll.Patience)
	defer cancel()
	c, err := pgconn.Connect(ctx, "postgres://looked_up:secret@"+l.Pooler.Addr+"/one_role?sslmode=disable")
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	return c.Exec(ctx, "SELECT 1").Close()
}

func oneRole(database string) string {
	return fmt.Sprintf("[databases.one_role]\nshard = \"main\"\ndbname = %q\nuser = %q\npool_mode = \"transaction\"", database, AnyUser)
}

// fillPool leaves the pool with so many idle connections.
func fillPool(l *Lab, connections int) {
	ctx := l.T.Context()
	for range connections {
		c, err := Connect(ctx, l.Mode("one_role"), AnyUser, "any")
		Must(l.T, err)
		Must(l.T, c.Exec(ctx, "BEGIN; SELECT 1").Close())
		defer func() {
			Should(l.T, c.Exec(ctx, "COMMIT").Close())
			Should(l.T, c.Close(ctx))
		}()
	}
}

func TestLookupAtAFullServer(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]string{
		"role":     fmt.Sprintf("ALTER ROLE %s CONNECTION LIMIT %d", AnyUser, places),
		"database": fmt.Sprintf("ALTER DATABASE e2e CONNECTION LIMIT %d", places),
		"server":   "",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			options := ServerOptions("15")
			options.Databases = []string{"e2e"}
			if limit == "" {
				options.Conf["max_connections"] = fmt.Sprint(places + 3)
				options.Conf["superuser_reserved_connections"] = "3"
			}
			l := &Lab{T: t, Node: pgcluster.New(t, options).Primary(), DB: "e2e"}
			l.SQL(limit)
			l.Pooler = StartPooler(t, Settings{Host: l.Node.Addr(), DBName: l.DB, Lines: lookUpUsers, Sections: oneRole(l.DB)})
			fillPool(l, places)
			Must(t, logInByLookup(l))
		})
	}
}

// A burst of logins opens several connections for auth_query. They must not keep the pool out afterwards.
func TestLookupsLeaveRoomForThePool(t *testing.T) {
	t.Parallel()
	n, database := NewDatabase(t, "15")
	l := &Lab{T: t, Node: n, DB: database}
	l.Pooler = StartPooler(t, Settings{Host: n.Addr(), DBName: database, Lines: lookUpUsers, Sections: oneRole(database)})
	tryWrongPassword := func(user int) {
		if _, err := Connect(t.Context(), l.Mode("one_role"), fmt.Sprint("user", user), "wrong"); err == nil {
			t.Error("a wrong password has logged in")
		}
	}
	release := l.Hold()
	refused := make(chan struct{})
	for user := range places {
		go func() {
			tryWrongPassword(user)
			refused <- struct{}{}
		}()
	}
	l.Eventually(places, "wait_event = 'advisory'")
	release()
	for range places {
		<-refused
	}
	user := places
	Await(t, "one connection serves logins that come one by one", func() bool {
		user++
		tryWrongPassword(user)
		return l.Backends("usename = '"+AnyUser+"'") == 1
	})
}

func TestLookupTimeoutDoesNotBlameTheClient(t *testing.T) {
	t.Parallel()
	n, database := NewDatabase(t, "15")
	l := &Lab{T: t, Node: n, DB: database}
	l.Pooler = StartPooler(t, Settings{Host: n.Addr(), DBName: database, Lines: lookUpUsers, Sections: oneRole(database)})
	l.Hold()
	l.Set(`client_login_timeout = "1s"`)
	Await(t, "the error names auth_query", func() bool {
		refusal, _ := errors.AsType[*pgconn.PgError](logInByLookup(l))
		return refusal != nil && refusal.Message == "client_login_timeout" && strings.Contains(refusal.Detail, "auth_query")
	})
	Await(t, "the log has the reason", func() bool { return len(l.Pooler.Lines(time.Time{}, "auth_query failed")) > 0 })
}

func TestOwnConnectionsAtAFullServer(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{`monitor_user = "` + AnyUser + `"`}, Lines: []string{`reads = "fresh"`}})
	processes := func(where string) string {
		return g.Value("SELECT count(*) FROM pg_stat_activity WHERE usename = '" + AnyUser + "' AND " + where)
	}
	// fill leaves no place for the role, even after so many of its processes have ended.
	fill := func(ending int) {
		g.SQL("ALTER ROLE " + AnyUser + " CONNECTION LIMIT -1")
		g.Whole(g.Transaction(), 2*places)
		others := Atoi(t, processes("application_name IN ('fencepost monitor', 'fencepost barrier', 'fencepost channels')"))
		g.SQL(fmt.Sprintf("ALTER ROLE %s CONNECTION LIMIT %d", AnyUser, 2*places+others-ending))
	}

	fill(1)
	const isMonitor = "application_name = 'fencepost monitor'"
	killed := g.Value("SELECT pid FROM pg_stat_activity WHERE " + isMonitor)
	g.SQL("SELECT pg_terminate_backend(" + killed + ")")
	Await(t, "the monitor is back", func() bool { return processes(isMonitor+" AND pid <> "+killed) == "1" })

	fill(0)
	MustLogin(t, g.Transaction()).Does(t, "LISTEN news")
	Await(t, "one connection listens for all", func() bool { return processes("application_name = 'fencepost channels'") == "1" })

	fill(1)
	g.SQL("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'fencepost barrier'")
	reader := MustLogin(t, g.Transaction())
	Await(t, "the check for fresh reads is connected", func() bool {
		_, err := reader.Query("SELECT count(*) FROM written")
		Must(t, err)
		return processes("application_name = 'fencepost barrier'") != "0"
	})
}
