package failover

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

const shortSourceTTL = 2 * time.Second

// scriptedManager answers like the REST API of a Patroni that has only a leader.
type scriptedManager struct {
	leader atomic.Pointer[string]
}

// startScriptedManager returns the manager, and the shard's settings for it.
func startScriptedManager(t *testing.T, g *Group, leader string) (*scriptedManager, string) {
	m := &scriptedManager{}
	m.leader.Store(&leader)
	identifier := g.Value("SELECT system_identifier::text FROM pg_control_system()")
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		host, port, _ := net.SplitHostPort(*m.leader.Load())
		pages := map[string]string{
			"/cluster": fmt.Sprintf(`{"members": [{"name": "n%s", "role": "leader", "host": %q, "port": %[1]s}]}`, port, host),
			"/patroni": fmt.Sprintf(`{"database_system_identifier": %q}`, identifier),
			"/history": "[]",
			"/config":  "{}",
		}
		fmt.Fprint(w, pages[request.URL.Path])
	}))
	t.Cleanup(api.Close)
	return m, fmt.Sprintf("\nsources = [%q]\nsource_ttl = %q\n", "patroni+"+api.URL, shortSourceTTL)
}

func awaitReport(g *Group, leader string) {
	g.T.Helper()
	Await(g.T, "the manager names "+leader, func() bool { return g.Rows("SHOW SOURCES")[0]["named"] == leader })
}

// The manager fails over to a server that Fencepost cannot check, and the old primary runs on. Only a TOML file can name a manager.
func TestUnseenLeaderLosesNoRow(t *testing.T) {
	t.Parallel()
	for _, obstacle := range []string{"unreachable", "not listed"} {
		t.Run(obstacle, func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			g := StartGroup(t, Front{Standbys: 1})
			old, next := g.Nodes[0], g.Nodes[1]
			link := StartRelay(t, next.Addr())
			both := fmt.Sprintf("hosts = [%q, %q]", old.Addr(), link.Addr())
			hosts := both
			if obstacle == "not listed" {
				hosts = Hosts(old)
			}
			manager, source := startScriptedManager(t, g, old.Addr())
			g.Settings.Shard = hosts + source + stateFile(t)
			g.Settings.Sections = "[databases.e2e]\nshard = 'main'"
			g.Pooler = StartPooler(t, g.Settings)
			awaitReport(g, old.Addr())
			g.Writes(old)

			Must(t, link.Cut())
			Promoted(t, next)
			manager.leader.Store(new(link.Addr()))
			awaitReport(g, link.Addr())
			w := g.Pooler.StartWriter(t)
			hasNoWrite := func() bool { return len(w.Acks()) == 0 }
			poll.Stays(shortSourceTTL*3/2, hasNoWrite)
			Mentions(t, "the hint", g.Shard()["hint"], "The cluster manager has made "+link.Addr()+" the primary")
			Must(t, g.Pooler.Kill())
			Must(t, g.Pooler.Start(ctx))
			poll.Stays(shortSourceTTL*3/2, hasNoWrite)

			link.Heal()
			g.Set("[shards.main]", both)
			Should(t, w.Await(ctx, next.Port, time.Time{}))
			Same(t, "rows lost", LostRows(t, w, next), 0)
		})
	}
}

// The manager's names mean nothing to Fencepost, which has only a virtual IP address. Here the report comes after the address has moved.
func TestVirtualIPBesideAManagerWithOtherNames(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	address := StartRelay(t, old.Addr())
	manager, source := startScriptedManager(t, g, old.Addr())
	g.Settings.Shard = fmt.Sprintf("hosts = [%q]", address.Addr()) + strings.Replace(source, shortSourceTTL.String(), "1h", 1)
	g.Pooler = StartPooler(t, g.Settings)
	awaitReport(g, old.Addr())
	g.Writes(old)

	Must(t, old.Stop(t.Context(), pgcluster.Fast))
	g.Promote(next)
	Lead(address, next.Addr())
	g.Writes(next)
	manager.leader.Store(new(next.Addr()))
	awaitReport(g, next.Addr())
	g.Writes(next)
}
