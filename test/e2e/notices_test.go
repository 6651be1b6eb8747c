package e2e

import (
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
)

const hookSecret = "sixteen-or-more-letters"

// hooked starts a group with a webhook, which refuses writes at once while it has no primary. dir is for its files.
func hooked(t *testing.T, stateFile bool) (g *group, dir string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "fp") // t.TempDir is too long for a Unix socket
	must(t, err)
	t.Cleanup(func() { should(t, os.RemoveAll(dir)) })
	shard := []string{`sources = [{ url = "webhook", secret = "` + hookSecret + `" }]`, `source_ttl = "1h"`, `failover_policy = "refuse"`, `evidence_ttl = "1m"`}
	if stateFile {
		shard = append(shard, fmt.Sprintf("state_file = %q", filepath.Join(dir, "main.state")))
	}
	return newGroup(t, front{standbys: 1, shard: shard, lines: []string{fmt.Sprintf("unix_socket_dir = %q", dir), `sigterm = "wait_for_clients"`}}), dir
}

// post gives the webhook a notice, checks the status, and returns the body.
func (g *group) post(primary string, generation, want int) string {
	g.t.Helper()
	request, err := http.NewRequestWithContext(g.t.Context(), http.MethodPost, "http://"+g.pooler.HTTP+"/sources/main",
		strings.NewReader(fmt.Sprintf(`{"primary": %q, "generation": %d}`, primary, generation)))
	must(g.t, err)
	request.Header.Set("Authorization", "Bearer "+hookSecret)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	must(g.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != want {
		g.t.Fatalf("%q in generation %d: %s %s, %v; want %d", primary, generation, response.Status, body, err, want)
	}
	return string(body)
}

// successor starts a process that takes the sockets over, and returns when the one before it has stopped accepting.
func (g *group) successor(before *processes.Process, log string) (p *processes.Process, itsLog string) {
	g.t.Helper()
	path, err := program()
	must(g.t, err)
	itsLog = filepath.Join(g.t.TempDir(), "log")
	p, err = processes.Start(processes.Command{Name: "successor", Argv: []string{path, "serve", "-R", "-c", g.pooler.File}, Log: itsLog})
	must(g.t, err)
	g.t.Cleanup(func() {
		should(g.t, p.Kill())
		should(g.t, product.Errors("successor", processes.ReadLog(itsLog)))
	})
	await(g.t, fmt.Sprint("the hand-over of process ", before.PID()), func() bool { return strings.Contains(processes.ReadLog(log), "has left the shared port") })
	return p, itsLog
}

// closed checks that the shard has heard the first primary, and that it takes no write all the same.
func (g *group) closed(what string) {
	g.t.Helper()
	g.notes(g.nodes[1].Addr(), "role=standby")
	g.notes(g.nodes[0].Addr(), "monitor=up")
	if port, err := served(g.transaction(), true); err == nil || g.shard()["elected"] != "NULL" {
		g.t.Fatalf("%s: a write went to %s, %v\n%s", what, port, err, g.said())
	}
}

// A notice that was answered with 200 holds after a crash, until the servers have moved on.
func TestNoticeOutlivesTheProcess(t *testing.T) {
	t.Parallel()
	g, dir := hooked(t, true)
	restart := func() {
		must(t, g.pooler.Kill())
		must(t, g.pooler.Start(t.Context()))
	}
	g.post(g.nodes[1].Addr(), 2, http.StatusOK)
	restart()
	g.closed("a notice that names another host")
	g.post(g.node.Addr(), 1, http.StatusConflict)
	g.post("", 3, http.StatusOK)
	restart()
	g.closed("a notice that names none")

	g.promote(g.nodes[1])
	g.elects(g.node, "healthy")
	file := filepath.Join(dir, "main.state.notice")
	await(t, "the end of the notice", func() bool { text, _ := os.ReadFile(file); return strings.Contains(string(text), `"spent":true`) })
	restart()
	g.writes(g.node)
	g.post("", 2, http.StatusConflict)

	must(t, g.pooler.Kill())
	must(t, os.WriteFile(file, []byte(`{"generation": 9}`), 0o600))
	g.pooler.Tolerate("the kept notice cannot be used")
	must(t, g.pooler.Start(t.Context()))
	g.writes(g.node)
	g.logs("the kept notice cannot be used")
}

// After two upgrades the first process still has a client, and the second has ended. Notices and SWITCHOVER reckon with the first.
func TestLingeringProcess(t *testing.T) {
	t.Parallel()
	g, _ := hooked(t, false)
	old, c := g.pooler.Process(), mustLogin(t, g.transaction())
	defer c.close()
	g.by("a write", g.node)(c.where(true))
	second, log := g.successor(old, g.pooler.LogFile())
	third, log := g.successor(second, log)
	<-second.Done()
	g.elects(g.node, "healthy")
	name := fmt.Sprint("process ", old.PID())

	console := g.console()
	defer console.close()
	must(t, console.send(query("SWITCHOVER main 1")))
	if m, err := console.next(); err != nil || m.Type != 'E' || !strings.Contains(string(m.Body), name) {
		t.Errorf("SWITCHOVER: %q, %v; want an error that names %s", m.Body, err, name)
	}
	_, err := console.answers(1)
	must(t, err)
	if got, err := console.exchange(2, query("PAUSE"), query("RESUME")); err != nil || !strings.Contains(got, name) {
		t.Errorf("PAUSE: %s, %v; want a notice that names %s", got, err, name)
	}

	g.post(g.nodes[1].Addr(), 1, http.StatusOK)
	if port, err := c.where(true); err == nil {
		t.Fatalf("the lingering process has written to %s after the notice", port)
	}
	must(t, old.Signal(syscall.SIGSTOP))
	defer old.Signal(syscall.SIGCONT) //nolint:errcheck // it may have ended
	await(t, "the stop", func() bool {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", old.PID()))
		return strings.Contains(string(stat), ") T ")
	})
	if body := g.post(g.nodes[1].Addr(), 1, http.StatusAccepted); !strings.Contains(body, name) {
		t.Errorf("a notice while %s is frozen: %s", name, body)
	}
	must(t, old.Signal(syscall.SIGCONT))
	c.close()
	select {
	case <-old.Done():
	case <-time.After(patience):
		t.Fatal("the first process does not end")
	}

	g.successor(third, log)
	g.closed("a successor without a state file")
	<-third.Done()
	g.post(g.node.Addr(), 2, http.StatusOK)
	g.writes(g.node)
	console = g.console()
	defer console.close()
	must(t, console.send(query("SWITCHOVER main 3600"))) // it ends when the console is closed
	if got, err := console.first("NE"); err != nil || !strings.Contains(got, "are paused at every member") {
		t.Errorf("SWITCHOVER of a process that is alone: %s, %v", got, err)
	}
}
