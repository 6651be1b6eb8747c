package dropin

import (
	"cmp"
	"fmt"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// sharedPort is a pooler whose old process lingers for client, while the next process serves the port.
type sharedPort struct {
	*Bouncer
	old, next *exec.Cmd
	client    *Raw
}

// restart is a way to replace a process. An empty program stands for today's.
type restart struct {
	oldProgram  string
	isReusePort bool
}

func startOldProcess(t *testing.T, way restart) *sharedPort {
	l := BareLab(t)
	l.SQL("CREATE TABLE marks (n int)", "GRANT ALL ON marks TO PUBLIC")
	p := &sharedPort{Bouncer: LayBouncer(t, l, withDatabases("app = $PG", fmt.Sprint("so_reuseport = ", way.isReusePort)))}
	today := p.Program
	p.Program = cmp.Or(way.oldProgram, today)
	p.old = p.Start(nil)
	p.Program = today
	p.client = p.Client()
	return p
}

func (p *sharedPort) replace(way restart) {
	p.next = p.Start(nil, fmt.Sprint("--reboot=", !way.isReusePort))
	if way.isReusePort {
		Must(p.T, p.old.Process.Signal(syscall.SIGTERM))
	}
	p.Logs(fmt.Sprintf(`\[%d\] LOG .*has left the shared port`, p.old.Process.Pid))
}

// begin starts a request, and checks that it waits. The function that it returns waits for the result.
func begin(t *testing.T, what string, request func() string) func() string {
	t.Helper()
	done := make(chan string, 1)
	go func() { done <- request() }()
	if !poll.Stays(500*time.Millisecond, func() bool { return len(done) == 0 }) {
		t.Fatalf("%s has not waited: %s", what, <-done)
	}
	return func() string { return <-done }
}

func mark(c *Raw) func() string {
	return func() string {
		_, err := c.Query("INSERT INTO marks VALUES (1)")
		return fmt.Sprint(err)
	}
}

func TestPauseAndReloadCoverThePort(t *testing.T) {
	t.Parallel()
	for name, way := range map[string]restart{"-R": {}, "so_reuseport": {isReusePort: true}, "upgrade": {}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "upgrade" {
				way.oldProgram, _ = ReleasedProgram(t)
			}
			p := startOldProcess(t, way)
			p.replace(way)
			for round, database := range []string{"", " app"} {
				p.client.Does(t, "BEGIN", "INSERT INTO marks VALUES (1)")
				paused := begin(t, "PAUSE", func() string { return answerOf(p.Bouncer, "PAUSE"+database) })
				p.client.Does(t, "COMMIT")
				Same(t, "PAUSE", paused(), "ok")
				written := begin(t, "the old process's write", mark(p.client))
				Same(t, "rows during the pause", p.Value("SELECT count(*)::text FROM marks"), fmt.Sprint(2*round+1))
				Same(t, "RESUME", answerOf(p.Bouncer, "RESUME"+database), "ok")
				Same(t, "the write after RESUME", written(), "<nil>")
			}
			Mentions(t, "a second RESUME", answerOf(p.Bouncer, "RESUME"), "not paused")

			settings := fmt.Sprint("so_reuseport = ", way.isReusePort)
			p.File("pgbouncer.ini", withDatabases("app = $PG dbname=postgres", settings))
			Same(t, "RELOAD", answerOf(p.Bouncer, "RELOAD"), "ok")
			p.client.Asks(t, "SELECT current_database()", "postgres")
			p.File("pgbouncer.ini", withDatabases("app = $PG", settings))
			Must(t, p.next.Process.Signal(syscall.SIGHUP))
			Await(t, "the old process has reloaded", func() bool {
				database, err := p.client.Query("SELECT current_database()")
				return err == nil && database == p.DB
			})
		})
	}
}

func TestPauseOutlastsARestart(t *testing.T) {
	t.Parallel()
	p := startOldProcess(t, restart{})
	order(p.Bouncer, "PAUSE")
	p.replace(restart{})
	atOld := begin(t, "the old process's write", mark(p.client))
	atNext := begin(t, "the new process's write", func() string {
		c, err := p.Login()
		if err != nil {
			return err.Error()
		}
		return mark(c)()
	})
	Same(t, "rows during the pause", p.Value("SELECT count(*)::text FROM marks"), "0")
	order(p.Bouncer, "RESUME")
	Same(t, "the writes after RESUME", atOld()+atNext(), "<nil><nil>")
}

func TestPauseBesideAProcessThatHangsOrVanishes(t *testing.T) {
	t.Parallel()
	p := startOldProcess(t, restart{})
	p.replace(restart{})
	p.client.Does(t, "BEGIN", "INSERT INTO marks VALUES (1)")
	pause := func() string { return answerOf(p.Bouncer, "PAUSE") }

	paused := begin(t, "PAUSE", pause)
	Must(t, p.old.Process.Signal(syscall.SIGSTOP))
	reloaded := begin(t, "RELOAD", func() string { return answerOf(p.Bouncer, "RELOAD") })
	silence := fmt.Sprintf("process %d: it does not answer", p.old.Process.Pid)
	Mentions(t, "PAUSE", paused(), "was undone", silence)
	Mentions(t, "RELOAD", reloaded(), "took effect in this process", silence)
	Same(t, "a write after the failed PAUSE", mark(p.Client())(), "<nil>")
	Must(t, p.old.Process.Signal(syscall.SIGCONT))
	p.client.Does(t, "COMMIT", "BEGIN", "INSERT INTO marks VALUES (1)")

	paused = begin(t, "PAUSE", pause)
	Must(t, p.old.Process.Kill())
	for _, answer := range []string{paused(), answerOf(p.Bouncer, "RELOAD"), answerOf(p.Bouncer, "RESUME"), pause()} {
		Same(t, "an answer after the old process has gone", answer, "ok")
	}
}

// A plain PAUSE of the last release is that process's own, so its successor knows nothing of it.
func TestResumeEndsAPauseOfTheLastRelease(t *testing.T) {
	t.Parallel()
	released, _ := ReleasedProgram(t)
	p := startOldProcess(t, restart{oldProgram: released})
	order(p.Bouncer, "PAUSE app")
	p.replace(restart{})
	written := begin(t, "the old process's write", mark(p.client))
	Same(t, "RESUME", answerOf(p.Bouncer, "RESUME app"), "ok")
	Same(t, "the write after RESUME", written(), "<nil>")
}
