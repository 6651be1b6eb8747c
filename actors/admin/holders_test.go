package admin

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/orders"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/internal/querystats"
)

// busy gives the loops of a process a holder and a shape each, and no connection that is being cleaned.
func busy(p *process, application string) {
	for i, s := range p.clients {
		s.mu.Lock()
		s.holders = []frontend.HolderRow{{Pool: app, Client: uint64(1 + i), User: "alice", Application: application, Remote: netip.MustParseAddrPort("192.0.2.7:5000"),
			State: frontend.IdleInTransaction, Held: time.Duration(3+i) * time.Second, InState: 3 * time.Second, InTransaction: 3 * time.Second,
			Host: "10.0.0.1:5433", ServerPID: uint32(4011 + i), Query: "update stock set n = ?"}}
		s.queries = []querystats.ReportRow{{RowKey: querystats.RowKey{PoolKey: querystats.PoolKey{Database: "app", User: "app_owner"}, ID: 7}, Query: "update stock set n = ?",
			ShapeCounts: querystats.ShapeCounts{Calls: 5, Errors: 1, Waited: time.Millisecond, Server: time.Second, Idle: 3 * time.Second}}}
		s.mu.Unlock()
	}
	for _, l := range p.lanes {
		l.set(func(l *fakeLanes) { l.rows[0].Backends = nil })
	}
}

func has(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if part, absent := strings.CutPrefix(w, "!"); strings.Contains(got, part) == absent {
			t.Errorf("want %q in\n%.3000s", w, got)
		}
	}
}

// A member of an older version, and one with more than fits into an answer, cost their part and are named.
func TestHoldersAndQueriesOfAFleet(t *testing.T) {
	t.Parallel()
	fleetTest(t, func(t *testing.T, p, b *process, _ *fakeFleet, c *fakeMember) {
		b.clients = []*fakeSessions{{}}
		b.clients[0].pid = b.spawn(b.clients[0])
		defer b.stop(b.clients[0].pid)
		c.script = func(string, []string) ([][]string, string) { return nil, orders.ErrUnknownOperation.Message }
		busy(p, "web")
		busy(b, "cron")
		const left = "NOTICE 00000 member c is left out: this version"
		s := p.session("grafana")
		has(t, s.query("SHOW HOLDERS"), "end_with text\napp|alice|web|192.0.2.7|5000|idle in transaction|1999-12-31 23:59:56 UTC|4000|3000|3000|4012|10.0.0.1:5433|NULL|2|update stock set n = ?|NULL|0|NULL|NULL\n", "!cron")
		has(t, s.query("SHOW HOLDERS FLEET"), left, "|cron|", "n = ?|a|", "n = ?|b|")
		has(t, s.query("SHOW QUERIES"), "\napp|app_owner|10|2|2.000|2000.000|6000.000|100.0|0000000000000007|update stock set n = ?\n= SHOW")
		has(t, s.query("SHOW QUERIES BY APPLICATION FLEET"), left, "application_name", "|15|3|")
		for _, wrong := range []string{"SHOW HOLDERS BY APPLICATION", "SHOW QUERIES BY", "SHOW QUERIES FLEET FLEET", "SHOW POOLS FLEET", "RESET QUERIES app"} {
			has(t, s.query(wrong), "invalid command")
		}
		has(t, fetch(p, "/holders?fleet", "text/html"), "Holders of the fleet", "cron", "member c is left out")

		for i := range querystats.MaxShapes - 1 {
			b.clients[0].queries = append(b.clients[0].queries, querystats.ReportRow{RowKey: querystats.RowKey{ID: uint64(100 + i)}, Query: strings.Repeat("x", querystats.MaxShapeTextBytes), ShapeCounts: querystats.ShapeCounts{Calls: 1}})
		}
		all, gaps, err := introspect.QueryStats(t.Context(), p, introspect.ReportScope{Fleet: true})
		var calls uint64
		for _, r := range all {
			calls += r.Calls
		}
		has(t, fmt.Sprint(calls, gaps, err), "2014 [member b: only its 1", "<nil>")

		has(t, s.query("RESET QUERIES; SHOW QUERIES"), "ERROR")
		has(t, s.query("RESET ALL; SHOW QUERIES"), "= RESET", "stock")
		has(t, p.session("ops").query("RESET QUERIES FLEET; SHOW QUERIES FLEET"), left, "= RESET", "= SHOW", "!stock")
	})
}

func TestApplicationNamesStayText(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		busy(p, "<evil>\x1b[2J")
		for _, path := range []string{"/", "/events", "/holders", "/queries?by=application", "/metrics", "/debug/survey"} {
			has(t, fetch(p, path, "text/html"), "update stock", "!<evil")
		}
	})
}

func TestConsoleAndPageShowNoControls(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		busy(p, "größe\x1b\u009b\u202e")
		for _, shown := range []string{p.session("grafana").query("SHOW HOLDERS"), fetch(p, "/holders", "text/html")} {
			has(t, shown, "größe", "!\x1b", "!\u009b", "!\u202e")
		}
	})
}

func TestTextPageAndMetrics(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		busy(p, "web")
		p.shards[0].set(func(s *fakeShard) { s.row.Hosts[7].MonitorErr = "\x1b[2Jgone\r\n\u009b\x9b\a" })
		has(t, fetch(p, "/", ""), "[2Jgone", "!\x1b", "!\r", "!\x9b", "!\a")
		has(t, fetch(p, "/metrics", ""), "\nfencepost_pool_cancels_in_flight{database=\"app\",user=\"app_owner\"} 2\n", "\ngo_memstats_alloc_bytes ",
			`fencepost_query_calls_total{database="app",query_id="0000000000000007",user="app_owner"} 10`)
		has(t, fetch(p, "/metrics", "application/openmetrics-text"), "!\ngo_memstats_alloc_bytes ", "fencepost_pool_cancels_total{")
	})
}

// A full pool is logged at once and then every minute; one whose wait has another reason is not, and loses no time by that.
func TestLogOfAFullPool(t *testing.T) {
	t.Parallel()
	inProcess(t, "", func(t *testing.T, p *process) {
		busy(p, "web\x1b")
		lines := func(seconds int) int {
			for range seconds {
				time.Sleep(time.Second)
				p.system.Root.Send(p.console, &frontend.Crowded{Longest: map[lane.PoolKey]time.Duration{app: 2 * time.Second}})
				synctest.Wait()
			}
			return strings.Count(p.log.String(), "clients wait for a full pool")
		}
		p.lanes[0].set(func(l *fakeLanes) { l.rows[0].Paused = true })
		paused := lines(3)
		p.lanes[0].set(func(l *fakeLanes) { l.rows[0].Paused = false })
		if got := fmt.Sprint(paused, lines(5), lines(50), lines(10)); got != "0 1 1 2" {
			t.Errorf("lines: %s", got)
		}
		has(t, p.log.String(), `"cause":"idle in transaction","states":"2 idle in transaction","holders":"2 idle in transaction for up to 4 s (application web , from 192.0.2.7, server pid 4012): update stock set n = ?"`)
	})
}
