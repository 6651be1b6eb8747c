package operations

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// admin_http serves a password or a listed name's certificate, and probes without either. An open page does not hold up the end.
func TestStatusAccess(t *testing.T) {
	t.Parallel()
	ca := testcert.New(t)
	ops, app, revoked := ca.Issue("ops", nil), ca.Issue("app", nil), ca.Issue("gone", nil)
	p := StartPooler(t, Settings{Host: "127.0.0.1:1", DBName: "none", Lines: TLSLines("require", ca.Issue("localhost", nil), `admin_http_password = "sesame"`,
		"admin_http_cert = true", `stats_users = ["gone"]`, fmt.Sprintf("client_tls_ca_file = %q\nclient_tls_crl_file = %q", ca.CA, ca.Revoke(time.Now().AddDate(1, 0, 0), revoked))),
		Sections: "[users.gone]\npassword = \"x\""})
	Await(t, "/readyz is open", func() bool { text, _ := p.Get(t.Context(), "/readyz"); return text == "ok\n" })
	for _, c := range []struct {
		url  string
		pair testcert.Pair
		want int // 0: no handshake
	}{
		{url: "http://*/", want: 403}, {url: "http://x:sesame@*/", want: 403}, {url: "https://*/metrics", want: 401}, {url: "https://x:@*/events", want: 401},
		{url: "https://x:sesam@*/debug/pprof/", want: 401}, {url: "https://*/healthz/../pools", want: 401}, {url: "https://x:sesame@*/events", want: 200},
		{"https://*/events", ops, 200}, {"https://*/", app, 401}, {"https://*/", revoked, 0}, {"https://*/", testcert.New(t).Issue("ops", nil), 0},
	} {
		shown, _ := tls.LoadX509KeyPair(c.pair.Cert, c.pair.Key) // or none
		client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &shown, nil }}}}
		got := 0
		if r, err := client.Get(strings.Replace(c.url, "*", p.HTTP, 1)); err == nil {
			defer r.Body.Close()
			got = r.StatusCode
		}
		Same(t, fmt.Sprint(c), got, c.want)
	}
	p.Finish(t)
}

// Two processes put one promotion into one trace; a wait and a cancel join their client's. fencepost explain follows the failover.
func TestTracesAndExplain(t *testing.T) {
	t.Parallel()
	var traces sync.Map // by the name of a span and the process
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var export struct {
			ResourceSpans [1]struct {
				ScopeSpans [1]struct {
					Spans []struct{ Name, TraceID, ParentSpanID string }
				}
			}
		}
		body, _ := io.ReadAll(r.Body)
		_ = json.Unmarshal(body, &export) // else spans are missed
		Same(t, "a span has a statement", strings.Contains(string(body), "pg_sleep"), false)
		for _, s := range export.ResourceSpans[0].ScopeSpans[0].Spans {
			traces.Store(r.URL.Path+" "+s.Name+" "+s.TraceID+"-"+s.ParentSpanID, nil)
		}
	}))
	t.Cleanup(collector.Close)
	lines := func(name string) []string {
		return []string{`trace_wait = "1ms"`, fmt.Sprintf("trace_endpoint = %q", collector.URL+name)}
	}
	g := NewGroup(t, Front{Standbys: 1, Lines: lines("/a"), Shard: []string{`evidence_ttl = "1m"`}}) // a starved process would tell one more story
	other := *g
	other.Settings.Lines, other.Lab = lines("/b"), &Lab{T: t}
	other.Pooler = StartPooler(t, other.Settings)
	other.Elects(g.Node, "healthy")
	explains := func(want string, args ...string) {
		path, _ := Program()
		Await(t, "explain says "+want, func() bool {
			out, _ := exec.Command(path, append([]string{"explain"}, args...)...).CombinedOutput()
			return strings.Contains(strings.Join(strings.Fields(string(out)), " "), want)
		})
	}
	const parent = "0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331"
	c := MustLogin(t, g.Transaction())
	Must(t, g.Node.Kill())
	g.Elects(nil, "unhealthy failover")
	Must(t, c.Send(Query("SELECT pg_sleep(600) /*traceparent='00-"+parent+"-01'*/")))
	explains("The queues hold 1 client", "-c", g.Pooler.File)
	explains("no such shard; this process has: main", "-d", "postgres://ops@"+g.Pooler.Addr, "mian")
	g.Promote(g.Nodes[1])
	g.Eventually(1, "wait_event = 'PgSleep'")
	Must(t, c.Cancel(g.Pooler.Addr))
	has := func(key string) bool { _, ok := traces.Load(key); return ok }
	Await(t, "the client's spans", func() bool { return has("/a checkout "+parent) && has("/a cancel "+parent) })
	Await(t, "one trace of both", func() bool {
		for key := range traces.Range {
			if id, ok := strings.CutPrefix(key.(string), "/a failover "); ok && has("/b failover "+id) {
				return true
			}
		}
		return false
	})
	explains("1 request waited and then ran on the primary", "-c", g.Pooler.File, "main")
}
