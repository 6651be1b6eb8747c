package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"fencepost/internal/config"
)

// A flood of wrong secrets leaves the right one its own quota. The empty body of a request that gets through is a bad request.
func TestWebhookQuotas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := settled{config: &config.Config{Shards: map[string]*config.Shard{"main": {}}}}
		p.Config().Shards["main"].Sources = []config.Source{{Manager: config.Webhook, Secret: config.NewSecret("right")}}
		p.Config().Fencepost.AdminHTTPPassword = config.NewSecret("wrong")
		h, got := NewServer(p, zerolog.Nop()).Handler(false), map[int]int{}
		for range 2 {
			for _, c := range [][2]string{{"other", "right"}, {"main", ""}, {"main", "wrong"}, {"main", "right"}} {
				for range 100 {
					w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/sources/"+c[0], nil)
					r.Header.Set("Authorization", "Bearer "+c[1])
					h.ServeHTTP(w, r)
					if got[w.Code]++; w.Code == http.StatusBadRequest && c != [2]string{"main", "right"} {
						t.Fatalf("%q was let in", c)
					}
				}
			}
			time.Sleep(time.Second)
		}
		if got[http.StatusUnauthorized] != 10 || got[http.StatusBadRequest] != 100 || got[http.StatusTooManyRequests] != 690 {
			t.Errorf("statuses %v", got)
		}
	})
}

// Another machine is not asked for a console user's password without TLS, and that password is not checked. The metrics stay open to it.
func TestConsolePasswordNeedsTLSOnANetwork(t *testing.T) {
	h := NewServer(settled{config: &config.Config{}}, zerolog.Nop()).guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for path, want := range map[string]int{"/": http.StatusForbidden, "/login": http.StatusForbidden, "/metrics": http.StatusOK} {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
		r.RemoteAddr = "192.0.2.1:5000"
		r.SetBasicAuth("ops", "right")
		h.ServeHTTP(w, r)
		if w.Code != want || w.Header().Get("WWW-Authenticate") != "" {
			t.Errorf("%s: status %d, headers %v", path, w.Code, w.Header())
		}
	}
}

// Five wrong passwords shut their network out for a second. Other networks and the probes go on.
func TestPasswordAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := settled{config: &config.Config{Shards: map[string]*config.Shard{"main": {}}}}
		p.Config().Fencepost.AdminHTTPPassword = config.NewSecret("right")
		h := NewServer(p, zerolog.Nop()).guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		try := func(from, path, password string, status, least, most int) {
			t.Helper()
			got := map[int]int{}
			for i := range 9 {
				w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
				r.RemoteAddr = fmt.Sprintf(from, i)
				r.SetBasicAuth("", password)
				h.ServeHTTP(w, r)
				got[w.Code]++
			}
			if got[status] < least || got[status] > most {
				t.Error(got)
			}
		}
		try("[fd00::%d]:1", "/", "wrong", 401, 5, 5)
		try("[fd00::%d]:1", "/", "right", 429, 9, 9)
		try("[fd00::%d]:1", "/readyz", "wrong", 200, 9, 9)
		try("10.0.0.%d:1", "/", "right", 200, 5, 9) // one in 1,024 shares the quota
		time.Sleep(time.Second)
		try("[fd00::%d]:1", "/", "right", 200, 9, 9)
	})
}
