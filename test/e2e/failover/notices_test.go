package failover

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/product"
	processes "fencepost/soak/rig/program"
	. "fencepost/test/e2e"
)

const hookSecret = "sixteen-or-more-letters"

// upgradable returns the settings with which -R leaves a process that lingers, and the folder of their sockets.
func upgradable(t *testing.T) (dir string, lines []string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "fp") // t.TempDir is too long for a Unix socket
	Must(t, err)
	t.Cleanup(func() { Should(t, os.RemoveAll(dir)) })
	return dir, []string{fmt.Sprintf("unix_socket_dir = %q", dir), `sigterm = "wait_for_clients"`}
}

// hooked starts a group with a webhook, which refuses writes at once while it has no primary. dir is for its files.
func hooked(t *testing.T, stateFile bool) (g *Group, dir string) {
	t.Helper()
	dir, lines := upgradable(t)
	shard := []string{FollowPromotions, `sources = [{ url = "webhook", secret = "` + hookSecret + `" }]`, `source_ttl = "1h"`, `failover_policy = "refuse"`, `evidence_ttl = "1m"`}
	if stateFile {
		shard = append(shard, fmt.Sprintf("state_file = %q", filepath.Join(dir, "main.state")))
	} else {
		shard = append(shard, noStateFile)
	}
	return NewGroup(t, Front{Standbys: 1, Shard: shard, Lines: lines}), dir
}

// post gives the webhook a notice, checks the status, and returns the body.
func post(g *Group, primary string, generation, want int) string {
	g.T.Helper()
	return postJSON(g, fmt.Sprintf(`{"primary": %q, "generation": %d}`, primary, generation), want)
}

// postJSON is post for a notice with any fields.
func postJSON(g *Group, notice string, want int) string {
	g.T.Helper()
	request, err := http.NewRequestWithContext(g.T.Context(), http.MethodPost, "http://"+g.Pooler.HTTP+"/sources/main", strings.NewReader(notice))
	Must(g.T, err)
	request.Header.Set("Authorization", "Bearer "+hookSecret)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	Must(g.T, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != want {
		g.T.Fatalf("%s: %s %s, %v; want %d", notice, response.Status, body, err, want)
	}
	return string(body)
}

// successor starts a process that takes the sockets over, and returns when the one before it has stopped accepting.
func successor(g *Group, before *processes.Process, log string) (p *processes.Process, itsLog string) {
	g.T.Helper()
	path, err := Program()
	Must(g.T, err)
	path = cmp.Or(g.Settings.Program, path)
	itsLog = filepath.Join(g.T.TempDir(), "log")
	p, err = processes.Start(processes.Command{Name: "successor", Argv: []string{path, "serve", "-R", "-c", g.Pooler.File}, Log: itsLog})
	Must(g.T, err)
	g.T.Cleanup(func() {
		Should(g.T, p.Kill())
		Should(g.T, product.Errors("successor", processes.ReadLog(itsLog)))
	})
	Await(g.T, fmt.Sprint("the hand-over of process ", before.PID()), func() bool { return strings.Contains(processes.ReadLog(log), "has left the shared port") })
	return p, itsLog
}

// closed checks that the shard has heard the first primary, and that it takes no write all the same.
func closed(g *Group, what string) {
	g.T.Helper()
	g.Notes(g.Nodes[1].Addr(), "role=standby")
	g.Notes(g.Nodes[0].Addr(), "monitor=up")
	if port, err := Served(g.Transaction(), true); err == nil || g.Shard()["elected"] != "NULL" {
		g.T.Fatalf("%s: a write went to %s, %v\n%s", what, port, err, g.Said())
	}
}

// A notice that was answered with 200 holds after a crash, until the servers have moved on.
func TestNoticeOutlivesTheProcess(t *testing.T) {
	t.Parallel()
	g, dir := hooked(t, true)
	restart := func() {
		Must(t, g.Pooler.Kill())
		Must(t, g.Pooler.Start(t.Context()))
	}
	post(g, g.Nodes[1].Addr(), 2, http.StatusOK)
	restart()
	closed(g, "a notice that names another host")
	post(g, g.Node.Addr(), 1, http.StatusConflict)
	post(g, "", 3, http.StatusOK)
	restart()
	closed(g, "a notice that names none")

	g.Promote(g.Nodes[1])
	g.Elects(g.Node, "healthy")
	file := filepath.Join(dir, "main.state.notice")
	Await(t, "the end of the notice", func() bool { text, _ := os.ReadFile(file); return strings.Contains(string(text), `"spent":true`) })
	restart()
	g.Writes(g.Node)
	post(g, "", 2, http.StatusConflict)

	Must(t, g.Pooler.Kill())
	Must(t, os.WriteFile(file, []byte(`{"generation": 9}`), 0o600))
	g.Pooler.Tolerate("the kept notice cannot be used")
	Must(t, g.Pooler.Start(t.Context()))
	g.Writes(g.Node)
	g.Logs("the kept notice cannot be used")
}

// After two upgrades the first process still has a client, and the second has ended. Notices and PAUSE reckon with the first.
func TestLingeringProcess(t *testing.T) {
	t.Parallel()
	g, _ := hooked(t, false)
	old, c := g.Pooler.Process(), MustLogin(t, g.Transaction())
	defer c.Terminate()
	g.By("a write", g.Node)(c.Where(true))
	second, log := successor(g, old, g.Pooler.LogFile())
	third, log := successor(g, second, log)
	<-second.Done()
	g.Elects(g.Node, "healthy")
	name := fmt.Sprint("process ", old.PID())

	console := g.Console()
	defer console.Terminate()
	console.Does(t, "PAUSE")
	write := delayed(t, func() (string, error) { return c.Where(true) })
	console.Does(t, "RESUME")
	g.By("a write after the pause", g.Node)(write())

	post(g, g.Nodes[1].Addr(), 1, http.StatusOK)
	if port, err := c.Where(true); err == nil {
		t.Fatalf("the lingering process has written to %s after the notice", port)
	}
	Must(t, old.Signal(syscall.SIGSTOP))
	defer old.Signal(syscall.SIGCONT) //nolint:errcheck // it may have ended
	Await(t, "the stop", func() bool {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", old.PID()))
		return strings.Contains(string(stat), ") T ")
	})
	if body := post(g, g.Nodes[1].Addr(), 1, http.StatusAccepted); !strings.Contains(body, name) {
		t.Errorf("a notice while %s is frozen: %s", name, body)
	}
	Must(t, old.Signal(syscall.SIGCONT))
	c.Terminate()
	select {
	case <-old.Done():
	case <-time.After(Patience):
		t.Fatal("the first process does not end")
	}

	successor(g, third, log)
	closed(g, "a successor without a state file")
	<-third.Done()
	post(g, g.Node.Addr(), 2, http.StatusOK)
	g.Writes(g.Node)
	console = g.Console()
	defer console.Terminate()
	Must(t, console.Send(Query("SWITCHOVER main 3600"))) // it ends when the console is closed
	if got, err := console.First("NE"); err != nil || !strings.Contains(got, "are paused at every member") {
		t.Errorf("SWITCHOVER of a process that is alone: %s, %v", got, err)
	}
}
