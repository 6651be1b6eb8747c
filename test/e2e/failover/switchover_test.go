package failover

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// patroni imitates the REST API of each server of a group. The members are called n0, n1 and so on, and n0 is the leader.
type patroni struct {
	g           *Group
	t           *testing.T
	apis        []*httptest.Server
	isAnnounced atomic.Bool
	// asked gets the number of each member that is asked for a switchover, and answer is what it then says.
	asked  chan int
	answer atomic.Pointer[http.HandlerFunc]
}

func startPatroni(t *testing.T, g *Group) *patroni {
	t.Helper()
	p := &patroni{g: g, t: t, asked: make(chan int, 10)}
	var systemID string
	Must(t, g.Node.QueryRow(t.Context(), "SELECT system_identifier::text FROM pg_control_system()", &systemID))
	for i := range g.Nodes {
		api := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/switchover":
				p.asked <- i
				(*p.answer.Load())(w, r)
			case r.URL.Path == "/primary" && i > 0:
				w.WriteHeader(http.StatusServiceUnavailable)
			case r.URL.Path == "/history":
				fmt.Fprint(w, "[]")
			default:
				_ = json.NewEncoder(w).Encode(p.state(systemID)) // The client may have gone.
			}
		}))
		p.apis = append(p.apis, api)
	}
	for _, api := range p.apis {
		api.Start()
		t.Cleanup(api.Close)
	}
	return p
}

// state serves as both /cluster and /patroni.
func (p *patroni) state(systemID string) map[string]any {
	var members []map[string]any
	for i, n := range p.g.Nodes {
		members = append(members, map[string]any{"name": fmt.Sprint("n", i), "role": "replica", "host": n.Host, "port": n.Port,
			"api_url": "http://" + p.apis[i].Listener.Addr().String() + "/patroni"})
	}
	members[0]["role"] = "leader"
	state := map[string]any{"database_system_identifier": systemID, "members": members}
	if p.isAnnounced.Load() {
		state["scheduled_switchover"] = map[string]any{"from": "n0", "at": time.Now()}
	}
	return state
}

func (p *patroni) answers(status int, text string) {
	p.answer.Store(new(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, text, status) })))
}

// switchover runs the command with the address of the standby n1.
func (p *patroni) switchover(flags ...string) (string, error) {
	program, err := Program()
	if err != nil {
		return "", err
	}
	args := []string{"switchover", "main", "--dsn", "postgresql://ops@" + p.g.Pooler.Addr, "--manager", "patroni+" + p.apis[1].URL}
	return p.g.Transaction().Command(p.t, nil, program, append(args, flags...)...)
}

// fails checks what the command says, and which members it has asked.
func (p *patroni) fails(flags, wantAsked string, want ...string) string {
	p.t.Helper()
	out, err := p.switchover(strings.Fields(flags)...)
	var asked []int
	for len(p.asked) > 0 {
		asked = append(asked, <-p.asked)
	}
	if err == nil || fmt.Sprint(asked) != wantAsked {
		p.t.Errorf("switchover %s: %v after asking %v, want a failure after asking %s\n%s", flags, err, asked, wantAsked, out)
	}
	Mentions(p.t, "switchover "+flags, out, want...)
	p.g.Elects(p.g.Node, "healthy") // The console notices the command's end only at its next heartbeat.
	return out
}

// Patroni runs a checkpoint after it has announced a switchover, and the old primary takes writes meanwhile.
func TestWritesResumeWhileASwitchoverIsOnlyAnnounced(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1, Lines: []string{`query_wait_timeout = "1h"`}})
	p := startPatroni(t, g)
	g.Settings.Shard += fmt.Sprintf("\nsources = [%q]\nsource_ttl = '1h'", "patroni+"+p.apis[0].URL)
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(g.Node)
	p.isAnnounced.Store(true)
	g.Logs("announces a switchover")
	g.Writes(g.Node)
	g.Logs("still takes writes")
}

func TestSwitchoverCommandRunsACheckpointFirst(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{`monitor_user = "` + AppUser + `"`}})
	p, old := startPatroni(t, g), g.Node
	p.answers(http.StatusPreconditionFailed, "no good candidates")
	p.fails("", "[0]", `role "`+AppUser+`" may not run CHECKPOINT`, "pg_checkpoint")

	g.SQL("GRANT pg_checkpoint TO " + AppUser)
	var before string
	Must(t, old.QueryRow(t.Context(), "SELECT pg_current_wal_insert_lsn()::text", &before))
	p.answers(http.StatusServiceUnavailable, "Switchover status unknown")
	var out string
	ended := make(chan error, 1)
	go func() { // ends with the command
		var err error
		out, err = p.switchover("--timeout", "100s")
		ended <- err
	}()
	select {
	case <-p.asked:
	case err := <-ended:
		t.Fatalf("the command has ended early: %v\n%s", err, out)
	}
	if !g.Holds(old, "redo_lsn >= '"+before+"' FROM pg_control_checkpoint()") {
		t.Error("Patroni was asked before a checkpoint")
	}
	Must(t, old.Stop(t.Context(), pgcluster.Fast))
	g.Promote(g.Nodes[1])
	Should(t, <-ended)
	Mentions(t, "switchover", out, g.Node.Addr()+" is the primary instead of")
	g.Writes(g.Node)
}

func TestSwitchoverCommandChecksItsTimeoutFirst(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	p := startPatroni(t, g)
	for _, timeout := range []string{"500ms", "0s", "-5s", "61m"} {
		if out := p.fails("--timeout "+timeout, "[]", "--timeout must be from 1s to 1h"); strings.Contains(out, "checkpoint") {
			t.Errorf("--timeout %s: %s", timeout, out)
		}
	}
	p.answers(http.StatusPreconditionFailed, "no good candidates")
	p.fails("--timeout 100900ms", "[0]", "warning: --timeout counts whole seconds, so writes wait for 1m40s at most")
}

func TestSwitchoverCommandSaysWhatPatroniMayDo(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	p := startPatroni(t, g)
	for status, text := range map[int]string{http.StatusPreconditionFailed: "no good candidates", http.StatusServiceUnavailable: "Switchover failed"} {
		p.answers(status, text)
		if out := p.fails("", "[0]", "refused", text); strings.Contains(out, "may still") {
			t.Errorf("after a refusal: %s", out)
		}
	}
	p.answers(http.StatusForbidden, "Access is denied")
	p.fails("", "[0 1]", "refused")
	p.answers(http.StatusGatewayTimeout, "a proxy has given up")
	p.fails("", "[0]", "may still switch over")

	p.answers(http.StatusServiceUnavailable, "Switchover status unknown")
	Await(t, "a pause that times out after Patroni was asked", func() bool {
		out, _ := p.switchover("--timeout", "1s")
		if !strings.Contains(out, "asking Patroni") { // On a slow machine, the second is over before that.
			return false
		}
		if strings.Contains(out, "aborted") || !strings.Contains(out, "may still switch over") {
			t.Errorf("after the timeout: %s", out)
		}
		return true
	})
	g.Writes(g.Node)
	Same(t, "pauses that the log blames on an internal error", len(g.Pooler.Lines(time.Time{}, "given up", "internal error")), 0)
}

func TestPatroniNodeThatHostsLacks(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 2})
	p, lacking := startPatroni(t, g), g.Nodes[2].Addr()
	g.Settings.Shard = fmt.Sprintf("%s\nsources = [%q]", Hosts(g.Nodes[:2]...), "patroni+"+p.apis[0].URL)
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(g.Node, "healthy")
	g.Checkup(true, "warning: the cluster manager has the node "+lacking+", which is not in hosts")
	p.answers(http.StatusPreconditionFailed, "no good candidates")
	p.fails("--candidate n2", "[]", "the candidate n2 ("+lacking+") is not in hosts")
	p.fails("", "[]", "may choose n2", "--candidate")
	p.fails("--candidate n1", "[0]", lacking+", which is not in hosts")

	// The candidate may be a standby that Fencepost reaches at another address than Patroni does.
	forwarded := StartRelay(t, lacking).Addr()
	g.Pooler.Edit(t, func(text string) string { return strings.Replace(text, g.Nodes[1].Addr(), forwarded, 1) })
	g.Command("RELOAD")
	g.Notes(forwarded, "role=standby")
	p.fails("--candidate n2", "[0]", "different addresses")
}

func TestCheckWarnsOfALongSmartShutdown(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"metadata": {"resourceVersion": "1"}, "items": [{"metadata": {"name": "main"}, "spec": {"smartShutdownTimeout": 180}}]}`)
	}))
	t.Cleanup(api.Close)
	kubeconfig := filepath.Join(t.TempDir(), "config")
	Must(t, os.WriteFile(kubeconfig, fmt.Appendf(nil, `{current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
  clusters: [{name: c, cluster: {server: %q}}], users: [{name: u, user: {}}]}`, api.URL), 0o600))
	g := NewGroup(t, Front{Shard: []string{fmt.Sprintf(`sources = [{ url = "cloudnativepg://db/main", kubeconfig = %q }]`, kubeconfig)}})
	g.Checkup(true, "warning: the Cluster's smartShutdownTimeout is 180")
}
