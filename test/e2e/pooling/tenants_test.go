package pooling

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

const tenants = 30

// tenantSections gives each tenant a pool of its own in one database.
func tenantSections(database string) string {
	var text strings.Builder
	for i := range tenants {
		fmt.Fprintf(&text, "[databases.tenant%d]\nshard = \"main\"\ndbname = %q\npool_mode = \"transaction\"\n", i, database)
	}
	return text.String()
}

func tenant(l *Lab, i int) Place { return l.Mode(fmt.Sprint("tenant", i)) }

// newTenantLab has a server of its own, with room for so many connections of ordinary users.
func newTenantLab(t *testing.T, room int, lines ...string) *Lab {
	options := ServerOptions("15")
	options.Databases = []string{"e2e"}
	options.Conf["max_connections"] = fmt.Sprint(room + 3)
	options.Conf["superuser_reserved_connections"] = "3"
	l := &Lab{T: t, Node: pgcluster.New(t, options).Primary(), DB: "e2e"}
	l.Pooler = StartPooler(t, Settings{Host: l.Node.Addr(), DBName: l.DB, Lines: lines, Sections: tenantSections(l.DB)})
	return l
}

func TestBusyPoolsKeepTheirConnections(t *testing.T) {
	t.Parallel()
	for name, lines := range map[string][]string{
		"database": {"max_db_connections = 6", "event_loops = 1"},
		"server":   {"max_server_connections = 6", "event_loops = 1"},
		"all":      {"max_db_connections = 7", "max_user_connections = 4", "max_server_connections = 6", "event_loops = 3"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, "18", lines...)
			user := func(i int) string { return fmt.Sprintf("tenant_%s_%d", name, i) }
			for i := range 4 {
				l.SQL("DROP ROLE IF EXISTS "+user(i), "CREATE ROLE "+user(i)+" LOGIN")
				MustLogin(t, l.Transaction(), "user", user(i)).Asks(t, "SELECT 1", "1")
			}
			const clients, each = 16, 150
			var mu sync.Mutex
			processes := map[string]bool{}
			l.Each(clients, func(i int) error {
				c, err := l.Transaction().Login("user", user(i%2))
				for n := 0; n < each && err == nil; n++ {
					var pid string
					pid, err = c.Query("SELECT pg_backend_pid() FROM pg_sleep(0.001)")
					mu.Lock()
					processes[pid] = true
					mu.Unlock()
				}
				if err == nil {
					c.Terminate()
				}
				return err
			})
			if len(processes) >= clients*each/100 {
				t.Errorf("%d server logins for %d transactions", len(processes), clients*each)
			}
		})
	}
}

func TestIdleTenantsMakeWayAtAFullServer(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]string{
		"server":   "",
		"role":     "ALTER ROLE " + AnyUser + " CONNECTION LIMIT 10",
		"database": "ALTER DATABASE e2e CONNECTION LIMIT 10",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newTenantLab(t, 22)
			l.SQL(limit)
			for i := range tenants {
				c := MustLogin(t, tenant(l, i))
				c.Asks(t, "SELECT 1", "1")
				c.Terminate()
			}
		})
	}
}

// More pools than max_server_connections may listen, as long as the server has room.
func TestListenersDoNotFillTheServer(t *testing.T) {
	t.Parallel()
	const room, limit = 13, 4
	l := newTenantLab(t, room, fmt.Sprint("max_server_connections = ", limit), "default_pool_size = 1")
	var workers []*Raw
	for i := range room {
		c := MustLogin(t, tenant(l, i))
		Must(t, c.Send(Query("LISTEN jobs")))
		if got, err := c.Answers(1); got != "C[LISTEN] Z[I]" {
			Check(t, "the refusal", got, err, "C[LISTEN] E[53300] EOF")
			continue
		}
		workers = append(workers, c)
	}
	if len(workers) <= limit || len(workers) >= room-limit {
		t.Fatalf("%d pools listen at a server with %d places", len(workers), room)
	}
	l.Eventually(len(workers), "application_name = 'fencepost channels'")
	for i := range limit {
		MustLogin(t, tenant(l, room+i)).Does(t, "BEGIN; SELECT 1")
	}
	l.SQL("NOTIFY jobs")
	for _, c := range workers {
		_, err := c.First("A")
		Must(t, err)
	}
}

func TestIdleTenantsMakeWayForListeners(t *testing.T) {
	t.Parallel()
	const room, listeners = 22, 10
	l := newTenantLab(t, room)
	var workers []*Raw
	for i := range room {
		workers = append(workers, MustLogin(t, tenant(l, i)))
	}
	l.Each(listeners, func(i int) error {
		if _, err := workers[i].Query("LISTEN jobs"); err != nil {
			return err
		}
		_, err := workers[i].Query("SELECT 1")
		return err
	})
	l.Eventually(listeners, "application_name = 'fencepost channels'")
}

// A worker sends nothing after its LISTEN, so it would not notice a later error. But a client must not take a commit for failed.
func TestRefusedListenFails(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, 22)
	l.SQL("ALTER ROLE " + AnyUser + " CONNECTION LIMIT 1")
	listen := Script(Parse("", "LISTEN jobs"), Bind("", ""), Execute("", 0), Sync)
	notify := Script(Parse("", "NOTIFY done"), Bind("", ""), Execute("", 0))
	for _, test := range []struct {
		request []pgproto3.FrontendMessage
		want    string
	}{
		{Script(Query("LISTEN jobs")), "C[LISTEN] E[53300] EOF"},
		{listen, "1 2 C[LISTEN] E[53300] EOF"},
		{Script(Query("NOTIFY done; LISTEN jobs")), "C[NOTIFY] C[LISTEN] Z[I] E[55000] EOF"},
		{append(notify, listen...), "1 2 C[NOTIFY] 1 2 C[LISTEN] Z[I] E[55000] EOF"},
	} {
		c := MustLogin(t, tenant(l, 0))
		Must(t, c.Send(test.request...))
		got, err := c.Answers(2)
		Check(t, "the refusal", got, err, test.want)
	}
}

func TestListenersLeaveNoMoreThanPoolsCanUse(t *testing.T) {
	t.Parallel()
	const room = 10
	l := newTenantLab(t, room, "max_server_connections = 1")
	for i := range room - 4 {
		c := MustLogin(t, tenant(l, i))
		c.Does(t, "LISTEN jobs")
		c.Asks(t, "SELECT 1", "1")
	}
}
