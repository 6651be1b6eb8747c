package failover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// delayed begins a request, and checks that it waits. The function that it returns waits for the result.
func delayed(t *testing.T, request func() (string, error)) func() (string, error) {
	t.Helper()
	var result string
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = request()
		done <- err
	}()
	if !poll.Stays(500*time.Millisecond, func() bool { return len(done) == 0 }) {
		t.Fatalf("a request has not waited: %v", <-done)
	}
	return func() (string, error) {
		err := <-done
		return result, err
	}
}

func TestProcessesOfAnUpgradePauseTogether(t *testing.T) {
	t.Parallel()
	released, _ := ReleasedProgram(t)
	for name, c := range map[string]struct{ from, to string }{"restart": {}, "upgrade": {from: released}, "rollback": {to: released}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkProcessesPauseTogether(t, c.from, c.to)
		})
	}
}

// checkProcessesPauseTogether replaces one program by another. An empty path stands for today's.
func checkProcessesPauseTogether(t *testing.T, from, to string) {
	_, lines := upgradable(t)
	g := StartGroup(t, Front{Standbys: 1, Lines: lines})
	g.Settings.Program = from
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(g.Node, "healthy")
	g.Settings.Program = to
	old, c := g.Pooler.Process(), MustLogin(t, g.Transaction())
	defer c.Terminate()
	atOld := func() (string, error) { return c.Where(true) }
	gives := func(sql, want string) {
		t.Helper()
		console := g.Console()
		defer console.Terminate()
		if got, err := console.Exchange(1, Query(sql)); err != nil || !strings.Contains(got, want) {
			t.Fatalf("%s: %s, %v; want %s", sql, got, err, want)
		}
	}

	gives("PAUSE FLEET", "C[PAUSE]")
	successor(g, old, g.Pooler.LogFile())
	newWrite := delayed(t, func() (string, error) { return Served(g.Transaction(), true) })
	gives("RESUME", "C[RESUME]")
	g.By("the successor's write", g.Node)(newWrite())
	g.By("the old process's write", g.Node)(atOld())

	gives("PAUSE FLEET", fmt.Sprint("D[process ", old.PID()))
	oldWrite := delayed(t, atOld)
	gives("RESUME FLEET", "C[RESUME]")
	g.By("a write after the pause", g.Node)(oldWrite())

	c.Does(t, "BEGIN", "SELECT 2")
	gives("SWITCHOVER main 1", "E[")
	console := g.Console()
	defer console.Terminate()
	Must(t, console.Send(Query("SWITCHOVER main 60")))
	notice := delayed(t, func() (string, error) { return console.First("NE") })
	c.Does(t, "COMMIT")
	if got, err := notice(); err != nil || !strings.Contains(got, "are paused at every member") {
		t.Fatalf("SWITCHOVER: %s, %v", got, err)
	}
	oldWrite = delayed(t, atOld)
	Must(t, g.Node.Stop(t.Context(), pgcluster.Fast))
	g.Promote(g.Nodes[1])
	g.By("a write after the switchover", g.Nodes[1])(oldWrite())
	if got, err := console.Answers(1); err != nil || !strings.Contains(fmt.Sprint(got), "C[SWITCHOVER]") {
		t.Errorf("SWITCHOVER: %s, %v", got, err)
	}
}

// The tests of package dropin show the same for a pgbouncer.ini.
func TestPlainPauseCoversTheOldProcess(t *testing.T) {
	t.Parallel()
	_, lines := upgradable(t)
	g := NewGroup(t, Front{Standbys: 1, Lines: lines})
	c := MustLogin(t, g.Transaction())
	defer c.Terminate()
	successor(g, g.Pooler.Process(), g.Pooler.LogFile())
	console := g.Console()
	defer console.Terminate()
	const count = "SELECT count(*)::text FROM written WHERE who = 'paused'"

	console.Does(t, "PAUSE")
	write := delayed(t, func() (string, error) { return c.Query("INSERT INTO written (who, n) VALUES ('paused', 1)") })
	Same(t, "rows during the pause", g.Value(count), "0")
	console.Does(t, "RESUME")
	_, err := write()
	Must(t, err)
	Same(t, "rows after RESUME", g.Value(count), "1")
}
