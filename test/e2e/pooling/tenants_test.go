package pooling

import (
	"fmt"
	"strings"
	"sync"
	"testing"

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
		c.Does(t, "LISTEN jobs")
		_ = c.Send(Query("SELECT 1")) // The session may have ended already.
		if got, err := c.Answers(1); got != "T D[1] C[SELECT 1] Z[I]" {
			Check(t, "the refusal", got, err, "E[53300] EOF")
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
