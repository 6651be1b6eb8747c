//go:build monitoring

package operations

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/fleet"
	waiting "fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

type pageFigures = map[string][]product.Row

// browse opens a page in Chromium, and returns a function that runs a step of testdata/browser.cjs.
func browse(t *testing.T, address string, login *url.Userinfo) func(step string) pageFigures {
	chromium, err := exec.LookPath("chromium")
	Must(t, err)
	password, _ := login.Password()
	cmd := exec.Command("node", "testdata/browser.cjs", address, "../../out/screenshots", login.Username(), password)
	cmd.Env, cmd.Stderr = append(os.Environ(), "CHROMIUM="+chromium), os.Stderr
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	Must(t, cmd.Start())
	t.Cleanup(func() { in.Close(); Should(t, cmd.Wait()) })
	answers := json.NewDecoder(out)
	return func(step string) pageFigures {
		t.Helper()
		var a struct {
			Figures  pageFigures
			Problems []string
		}
		fmt.Fprintln(in, step)
		if Must(t, answers.Decode(&a)); len(a.Problems) > 0 {
			t.Errorf("%s: %q", step, a.Problems)
		}
		return a.Figures
	}
}

// differences compares a page with the console a moment later. Ages move meanwhile: TestPageHasTheConsolesFigures in admin stops the clock.
func differences(t *testing.T, m *fleet.Member, step func(string) pageFigures) (compared int, all []string) {
	began := time.Now().Add(-time.Second) // a probe may come in between
	page := step("figures")
	show := func(what string) []product.Row {
		rows, err := m.Console(t.Context(), "SHOW "+what)
		Must(t, err)
		return slices.DeleteFunc(rows, func(r product.Row) bool { return r["database"] == "pgbouncer" || r["name"] == "session" })
	}
	for what, rows := range page {
		console := show(what)
		if Same(t, "rows of "+what, len(rows), len(console)); what == "POOLS" {
			maps.Copy(console[0], show("LATENCY")[1])
			console[0]["pool_size"] = show("DATABASES")[0]["pool_size"]
		}
		for i, r := range rows {
			for column, got := range r {
				want := strings.TrimPrefix(console[i][column], "NULL")
				d, _ := time.ParseDuration(strings.ReplaceAll(got, " ", ""))
				g, _ := strconv.ParseFloat(got, 64)
				w, _ := strconv.ParseFloat(want, 64)
				if compared++; got != want && !(strings.HasSuffix(column, "_us") && float64(d.Microseconds()) == w ||
					column == "maxwait" && math.Abs(d.Seconds()-w) < time.Since(began).Seconds() || strings.HasSuffix(column, "_ms") && got != "" && math.Abs(g-w)/1000 < time.Since(began).Seconds()) {
					all = append(all, fmt.Sprintf("%s %s: %q, the console has %q", what, column, got, want))
				}
			}
		}
	}
	return compared, all
}

// The page follows two failovers in Chromium. Screenshots go to out/screenshots.
func TestMonitoringPage(t *testing.T) {
	l, ctx := StartFleet(t, fleet.Config{Standbys: 2, Lines: []string{`failover_max_reconnect = "2m"`}}), t.Context()
	m, a, b, c := l.Members[0], l.Servers[0], l.Servers[1], l.Servers[2]
	step := browse(t, "http://"+m.HTTP+"/", m.Login)
	agrees := func() {
		Await(t, "the page has the console's figures", func() bool {
			n, differ := differences(t, m, step)
			t.Log(n, "figures", differ)
			return n > 60 && differ == nil
		})
	}
	load := WriteAll(t, l, 3, a)
	step("live in the last")
	step("shoot anonymous")
	step("login")
	step("shoot healthy")
	step("keys")
	Must(t, a.Kill())
	step("live Shard main has no primary")
	agrees()
	step("shoot during")
	Must(t, b.Promote(ctx))
	step("live to " + b.Front)
	Must(t, c.Rebuild(ctx, b.Node))
	step("live on timeline 2 or later; it is available for reads")
	Must(t, b.Kill())
	Must(t, c.Promote(ctx))
	step("live to " + c.Front)
	step("shoot after")
	load.End()
	agrees()
	step("story")
	step("shoot story")
	step("back")
	Must(t, m.Signal(syscall.SIGSTOP))
	step("live The figures below are old")
	m.Tolerate("stands still")
	Must(t, m.Signal(syscall.SIGCONT))
	Must(t, m.End(), "an open page must not hold up the end")
}

// With 10,000 clients in 200 pools, a watched page costs at most 1 % of a core.
func TestMonitoringCost(t *testing.T) {
	node, db := NewDatabase(t, "15")
	s := Settings{Shard: Hosts(node), DBName: db, Lines: []string{"max_client_conn = 11000", "default_pool_size = 1"}}
	for i := range 200 {
		s.Sections += fmt.Sprintf("[databases.d%d]\nshard = \"main\"\ndbname = %q\n", i, db)
	}
	p := StartPooler(t, s)
	for i := range 10000 {
		MustLogin(t, Place{Addr: p.Addr, Database: fmt.Sprint("d", i%200)}).Asks(t, "SELECT 1", "1")
	}
	used := func() (sum time.Duration) { // finer than the ticks of busy
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.Process().PID()))
		for _, path := range threads {
			ns, _ := strconv.Atoi(strings.Fields(File(t, path))[0])
			sum += time.Duration(ns)
		}
		return sum
	}
	percent := func(watchers int) float64 {
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		before := used()
		for range watchers {
			request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.HTTP+"/events", nil)
			request.URL.User = p.Login
			r, err := http.DefaultClient.Do(request)
			Must(t, err)
			go func() { // ends with ctx
				defer r.Body.Close()
				if n, err := io.Copy(io.Discard, r.Body); ctx.Err() == nil {
					t.Error("the stream ended after", n, err)
				}
			}()
		}
		Must(t, waiting.For(ctx, 2*time.Minute)) // the runtime collects garbage at least that often
		return (used() - before).Minutes() / 2 * 100
	}
	before, watched, after := percent(0), percent(3), percent(0)
	if t.Logf("of one core: %.2f %% before, %.2f %% with three watchers, %.2f %% after", before, watched, after); watched-min(before, after) > 1 {
		t.Error("the page costs too much")
	}
}
