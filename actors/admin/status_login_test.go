package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"fencepost/actors/shard/story"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

// plantedSecrets are the statements, addresses and error texts that the test puts into a process.
// Only a request with a login may see them.
var plantedSecrets = []string{"update stock", "192.0.2.7", "192.0.2.8", "secret-of-a-client", "secret-of-a-detail", "secret-of-a-monitor",
	"secret-of-a-probe", "secret-of-an-election", "secret-of-a-doubt", "secret-of-the-fleet", "secret-of-a-member", "secret-of-a-gap"}

// plantSecrets puts a statement, client addresses and error texts into a process, and returns the path of its failover.
func plantSecrets(p *process, f *fakeFleet, other *fakeMember) (failover string) {
	busy(p, "web - 192.0.2.8:5000") // application_name_add_host writes such names.
	book := &story.Book{Shard: "main"}
	for _, host := range []string{"a:1", "", "b:1"} {
		book.Decided(time.Now(), story.Primary{Host: host}, "secret-of-an-election", false, []story.Host{{Addr: "a:1", Failure: "secret-of-a-probe"}})
	}
	p.shards[0].set(func(s *fakeShard) {
		s.row.Stories = book
		s.row.Doubt = "secret-of-a-doubt"
		s.row.Hosts[7].MonitorErr = "secret-of-a-monitor"
	})
	f.set(func(f *fakeFleet) {
		f.description.Problems[0].Detail = "secret-of-the-fleet"
		for i := range f.description.Members {
			f.description.Members[i].Summary = `{"Findings": [{"Kind": "x", "Urgency": 3, "Headline": "secret-of-a-member"}]}`
		}
		other.script = func(string, []string) ([][]string, string) { return nil, "secret-of-a-gap" }
	})
	return "/failovers/" + book.Stories()[0].ID
}

// askPort sends a request from this machine, and reads the answer for a second at most. The user may be "".
func askPort(h http.Handler, host, path, accept, user, password string) (status int, body string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)
	r.Host = host
	r.RemoteAddr = "127.0.0.1:5000"
	r.Header.Set("Accept", accept)
	if user != "" {
		r.SetBasicAuth(user, password)
	}
	h.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// Each route is requested in each format. The requests with a login show that every planted secret is there to be found.
func TestRoutesWithoutALogin(t *testing.T) {
	t.Parallel()
	fleetTest(t, func(t *testing.T, p, _ *process, f *fakeFleet, other *fakeMember) {
		failover := plantSecrets(p, f, other)
		refusal := &pgerr.Error{Code: pgerr.TooManyConnections, Message: "secret-of-a-client", Detail: "secret-of-a-detail"}
		open := []string{"/healthz", "/readyz", "/metrics"}
		pages := []string{"/", "/events", "/pools", "/holders", "/holders?fleet", "/queries", "/queries?by=application", "/queries?fleet&by=application",
			failover, failover + ".svg", "/assets/live.js"}
		private := []string{"/login", "/debug/survey", "/%64ebug/survey", "/debug/pprof/", "/debug/pprof/cmdline", "/debug/pprof/heap",
			"/debug/pprof/goroutine?debug=2", "/debug/pprof/symbol"} // A CPU profile or a trace would never end in a bubble.
		walk := func(h http.Handler, host, user, password string, paths []string, want int) (shown string) {
			for _, path := range paths {
				for _, accept := range []string{"text/html", "*/*", "application/openmetrics-text"} {
					p.sendErrors(1, senterrors.Recipient{Database: "app", User: "alice"}, refusal) // Errors are forgotten after a minute.
					status, body := askPort(h, host, path, accept, user, password)
					if status != want {
						t.Errorf("%s%s for %q: status %d, want %d", host, path, user, status, want)
					}
					shown += body
					time.Sleep(time.Second) // The limit on wrong passwords starts anew.
				}
			}
			return shown
		}
		for _, c := range []struct {
			isLoopback bool
			host       string
			ofPages    int
		}{
			{true, "127.0.0.1:6433", http.StatusOK},
			{true, "[::1]:6433", http.StatusOK},
			{true, "localhost", http.StatusOK},
			{true, "rebound.example:6433", http.StatusUnauthorized},
			{false, "127.0.0.1:6433", http.StatusUnauthorized},
		} {
			h := WebHandler(p, c.isLoopback)
			has(t, walk(h, c.host, "grafana", "g", pages, http.StatusOK), plantedSecrets...)
			has(t, walk(h, c.host, "ops", "o", open, http.StatusOK), "fencepost_query_info", "update stock")
			for user, password := range map[string]string{"": "", "alice": "a"} {
				shown := walk(h, c.host, user, password, open, http.StatusOK) + walk(h, c.host, user, password, pages, c.ofPages) +
					walk(h, c.host, user, password, private, http.StatusUnauthorized)
				for _, secret := range append(plantedSecrets, "fencepost_query_info") {
					if strings.Contains(shown, secret) {
						t.Errorf("%+v: user %q sees %q", c, user, secret)
					}
				}
			}
		}
	})
}
