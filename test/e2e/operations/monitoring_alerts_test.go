//go:build monitoring

package operations

import (
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"fencepost/soak/fleet"
	waiting "fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	processes "fencepost/soak/rig/program"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// prometheus scrapes a fleet, with the project's rules as they are. It returns a function that gives the series of a query.
func prometheus(t *testing.T, l *fleet.Lab) func(query string) []any {
	dir, addr, targets := t.TempDir(), FreeAddr(t), ""
	for _, m := range l.Members {
		targets += fmt.Sprintf("%q, ", m.HTTP)
		text, err := m.Get(t.Context(), "/metrics")
		Must(t, err)
		promtool(t, text, "check", "metrics")
	}
	rules, err := filepath.Abs("../../packaging/monitoring/alerts.yml")
	Must(t, err)
	Must(t, os.WriteFile(dir+"/p.yml", fmt.Appendf(nil, `{global: {scrape_interval: 5s, evaluation_interval: 5s}, rule_files: [%q],
		scrape_configs: [{job_name: any, static_configs: [{targets: [%s]}]}]}`, rules, targets), 0o600))
	promtool(t, "", "check", "config", dir+"/p.yml")
	p, err := processes.Start(processes.Command{Name: "prometheus", Log: dir + "/log",
		Argv: []string{"prometheus", "--config.file", dir + "/p.yml", "--storage.tsdb.path", dir, "--web.listen-address", addr}})
	Must(t, err)
	t.Cleanup(func() { Should(t, p.Kill()) })
	Await(t, "Prometheus is ready", func() bool { return strings.Contains(File(t, p.Log()), "Server is ready") })
	return func(query string) []any {
		r, err := http.PostForm("http://"+addr+"/api/v1/query", url.Values{"query": {query}})
		Must(t, err)
		defer r.Body.Close()
		var answer struct{ Data struct{ Result []any } }
		Same(t, query, r.StatusCode, http.StatusOK)
		Must(t, json.NewDecoder(r.Body).Decode(&answer))
		return answer.Data.Result
	}
}

func promtool(t *testing.T, input string, args ...string) {
	cmd := exec.Command("promtool", args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	Should(t, err, string(out))
}

// No alert fires under a calm load (FENCEPOST_E2E_FOR=1h; else 150 s), and each query of the dashboard has data.
func TestMonitoringCalm(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Lines: TLSLines("allow", testcert.New(t).Issue("localhost", nil))})
	series := prometheus(t, l)
	length, err := time.ParseDuration(cmp.Or(os.Getenv("FENCEPOST_E2E_FOR"), "150s"))
	Must(t, err)
	Must(t, Together(6, func(i int) error {
		c, err := l.Members[i%3].Connect(t.Context(), "transaction")
		for n, end := 0, time.Now().Add(length); err == nil && time.Now().Before(end); n++ {
			if _, err = c.Exec(t.Context(), "INSERT INTO written VALUES ($1, $2)", fmt.Sprint(i), n); err == nil {
				err = waiting.For(t.Context(), 200*time.Millisecond)
			}
		}
		return err
	}))
	t.Log("scrapes:", series("sum(sum_over_time(up[1w]))"), "pending:", series("count_over_time(ALERTS[1w])"))
	Same(t, "alerts that fired", fmt.Sprint(series(`count_over_time(ALERTS{alertstate="firing"}[1w])`)), "[]")
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	Must(t, json.Unmarshal([]byte(File(t, "../../packaging/monitoring/dashboard.json")), &board))
	for _, p := range board.Panels {
		for _, q := range p.Targets {
			Same(t, q.Expr+" has data", len(series(strings.NewReplacer("$instance", ".*", "$database", ".*", "$__rate_interval", "1m").Replace(q.Expr))) > 0, true)
		}
	}
}

// Each alert is silent before its fault and fires after it.
func TestMonitoringAlerts(t *testing.T) {
	t.Parallel()
	ca, ctx := testcert.New(t), t.Context()
	hold := func(_ int, settings product.Settings) { Must(t, settings.Add("[shards.main]\non_promotion = 'hold'")) }
	l := StartFleet(t, fleet.Config{Standbys: 2, Change: hold, Lines: TLSLines("allow", ca.Issue("localhost", nil), "default_pool_size = 1", "max_client_conn = 5", `query_wait_timeout = "0s"`)})
	series, rules := prometheus(t, l), File(t, "../../packaging/monitoring/alerts.yml")
	stage := func(alerts string, fault func()) {
		firing := `count by (alertname) (ALERTS{alertstate="firing", alertname=~"Fencepost(` + alerts + `)"})`
		Same(t, "before the fault", fmt.Sprint(series(firing)), "[]")
		fault()
		began := time.Now()
		for len(series(firing)) <= strings.Count(alerts, "|") {
			if Must(t, waiting.For(ctx, time.Second)); time.Since(began) > 4*time.Minute {
				t.Fatalf("of %s fire: %v", alerts, series(firing))
			}
		}
		t.Log(alerts, "after", time.Since(began).Round(time.Second))
		rules = regexp.MustCompile("alert: Fencepost("+alerts+")").ReplaceAllString(rules, "")
	}
	var mend func()
	stage("WriteSettingsDiffer|SettingsDiffer|CannotJoin", func() {
		second, third := l.Members[1], l.Members[2]
		right := map[*fleet.Member]string{second: File(t, second.File), third: File(t, third.File)}
		reload := func(m *fleet.Member, text string) {
			Must(t, m.Rewrite(text))
			_, err := m.Console(ctx, "RELOAD")
			Must(t, err)
		}
		mend = func() {
			for m, text := range right {
				reload(m, text)
			}
		}
		reload(second, strings.NewReplacer(`"hold"`, `"follow"`, `"0s"`, `"1h"`).Replace(right[second]))
		reload(third, strings.Replace(right[third], fleet.Key, base64.StdEncoding.EncodeToString(make([]byte, 32)), 1))
	})
	mend()
	Await(t, "the alerts have ended", func() bool { return len(series("ALERTS")) == 0 })
	stage("ClientsWait|PoolSaturated|ClientLimitNear|CertificateExpires|FleetSplit|StandbyLags", func() {
		standby, receives := l.Servers[1], true
		Must(t, standby.Configure(map[string]string{"primary_conninfo": ""}))
		Await(t, "the standby's receiver has ended", func() bool {
			return standby.QueryRow(ctx, "SELECT EXISTS (SELECT FROM pg_stat_wal_receiver)", &receives) == nil && !receives
		})
		Must(t, l.Servers[0].Exec(ctx, "CREATE TABLE lost ()"))
		for range 5 {
			c, err := l.Members[0].Connect(ctx, "transaction")
			Must(t, err)
			go c.Exec(ctx, "SELECT pg_sleep(600)") // ends with the server
		}
		ca.Issue("localhost", func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Now(), time.Now().AddDate(0, 0, 3) })
		Must(t, cmp.Or(l.Net.Cut("m3", "m1"), l.Net.Cut("m3", "m2")))
	})
	stage("LongDoubt|Down", func() { Must(t, cmp.Or(l.Servers[0].Freeze(), l.Members[2].Kill())) })
	stage("TwoWriters|WritesHeld", func() {
		Must(t, l.Servers[0].Thaw())
		// While the primary still counts as silent, a promotion is an ordinary failover and is not held.
		Await(t, "the members have heard from the primary again", func() bool {
			return len(series(`ALERTS{alertname="FencepostLongDoubt"}`)) == 0
		})
		Must(t, l.Servers[1].Promote(ctx))
	})
	stage("CommitsLost|StandbyLeftBehind", func() {
		_, err := l.Members[1].Console(ctx, "ACCEPT main")
		Must(t, err)
	})
	stage("NoPrimary", func() { Must(t, l.Servers[1].Kill()) })
	rules = strings.Replace(rules, "alert: FencepostInternalError", "", 1) // No fault causes a panic, so this rule gets a made-up series.
	promtool(t, "", "test", "rules", "testdata/internal-error-alert.yml")
	Same(t, "alerts without a fault", strings.Count(rules, "alert: "), 0)
}
