package fleets

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

const (
	serverLimit = 24
	quarter     = 2                       // of an equal share among three, which an idle member keeps
	mostOfLimit = serverLimit - 2*quarter // at least 80 %
	crowd       = 30                      // clients that want more than the limit
	// ownConnections is what each member needs outside the limit, unless its clients cancel by process ID (docs/sizing.md).
	ownConnections = 7
)

// limited is a fleet with fleet_max_server_connections.
type limited struct {
	*fleet.Lab
	t testing.TB
}

func withLimit(limit int) func(int, product.Settings) {
	return func(_ int, s product.Settings) {
		s["fencepost"]["default_pool_size"] = crowd
		s["fleet"]["fleet_size"] = 3
		s["fleet"]["fleet_max_server_connections"] = limit
	}
}

func startLimited(t testing.TB, members, limit int) limited {
	return limited{StartFleet(t, fleet.Config{Follows: true, Members: members, Fleet: patientJoin, Change: withLimit(limit)}), t}
}

// namedURL gives a client the member's name as its application_name, by which a census knows its connection.
func namedURL(m *fleet.Member) string {
	return fmt.Sprintf("postgres://%s@%s/transaction?sslmode=disable&application_name=%s", fleet.User, m.Addr, m.Name)
}

// load starts clients that each keep a server connection busy.
func (l limited) load(m *fleet.Member, clients int) *writer.Group {
	sleep := func(ctx context.Context, conn *pgx.Conn, _ string, _ int) (port int, err error) {
		err = conn.QueryRow(ctx, "SELECT inet_server_port() FROM pg_sleep(0.1)", pgx.QueryExecModeSimpleProtocol).Scan(&port)
		return port, err
	}
	group := new(writer.Group)
	for i := range clients {
		group.Start(writer.Client{Name: fmt.Sprint(m.Name, " ", i), Connect: writer.To(namedURL(m)), Transaction: sleep,
			Pause: writer.Every(100 * time.Millisecond), Limit: poll.Patience})
	}
	l.t.Cleanup(group.End)
	return group
}

func (l limited) endWithoutErrors(groups ...*writer.Group) {
	l.t.Helper()
	for _, group := range groups {
		group.End()
		if failures := group.Failures(); len(failures) > 0 {
			l.t.Errorf("%d errors, such as %v", len(failures), failures[0])
		}
	}
}

func (l limited) reload(limit int) {
	l.t.Helper()
	setting := regexp.MustCompile(`(fleet_max_server_connections\W+)\d+`)
	for _, m := range l.Members {
		text, err := os.ReadFile(m.File)
		Must(l.t, err)
		Must(l.t, m.Rewrite(setting.ReplaceAllString(string(text), fmt.Sprint("${1}", limit))))
		_, err = m.Console(l.t.Context(), "RELOAD")
		Must(l.t, err)
	}
}

// census counts the fleet's connections at a server, every 10 ms.
type census struct {
	limited
	mu                  sync.Mutex
	byMember, fullest   map[string]int
	pooled              int
	mostPooled, mostOwn int
}

func (l limited) count(server *fleet.Server) *census {
	c := &census{limited: l}
	conn, err := server.Connect(l.t.Context(), "postgres")
	Must(l.t, err)
	l.t.Cleanup(func() { writer.HangUp(conn) })
	l.t.Cleanup(poll.Start(0, 10*time.Millisecond, func(ctx context.Context) { c.sample(context.WithoutCancel(ctx), conn) }))
	return c
}

func (c *census) sample(ctx context.Context, conn *pgx.Conn) {
	// A backend that is still starting has that state or none. It is left out, because it can lack its application_name for a moment.
	const query = `SELECT array_agg(application_name) FILTER (WHERE NOT own), count(*) FILTER (WHERE own)
		FROM (SELECT application_name, usename <> $1 OR application_name IN ('fencepost catalog', 'fencepost locks', 'fencepost login trial', 'fencepost cancel') AS own
			FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename <> current_user
				AND state <> 'starting') a`
	var names []string
	var own int
	Should(c.t, conn.QueryRow(ctx, query, fleet.User).Scan(&names, &own))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byMember = map[string]int{}
	for _, name := range names {
		c.byMember[name]++
	}
	c.pooled = len(names)
	if c.pooled > c.mostPooled {
		c.mostPooled, c.fullest = c.pooled, c.byMember
	}
	c.mostOwn = max(c.mostOwn, own)
}

func (c *census) await(what string, isSo func() bool) {
	c.t.Helper()
	Await(c.t, what, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return isSo()
	})
}

func (c *census) has(m *fleet.Member) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byMember[m.Name]
}

// gives waits until each of the members has at least so many connections, and returns how long that took.
func (c *census) gives(least int, members ...*fleet.Member) time.Duration {
	c.t.Helper()
	began := time.Now()
	for _, m := range members {
		c.await(fmt.Sprintf("%s has %d connections", m.Name, least), func() bool { return c.byMember[m.Name] >= least })
	}
	return time.Since(began)
}

// stayedWithin judges the samples since its last call.
func (c *census) stayedWithin(limit int, scene string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.t.Logf("%s: at most %d connections of pools, and %d others", scene, c.mostPooled, c.mostOwn)
	if c.mostPooled > limit || c.mostOwn > ownConnections*len(c.Members) {
		c.t.Errorf("%s: the limit is %d, and the server had %v", scene, limit, c.fullest)
	}
	c.mostPooled, c.mostOwn = 0, 0
}
