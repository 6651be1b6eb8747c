package panics

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	. "fencepost/test/e2e"
	"fencepost/test/e2e/panics/trap"
)

func TestPanicInAReload(t *testing.T) {
	t.Parallel()
	v := start(t, nil)
	writers := v.write("transaction")
	v.lab.Pooler.Edit(t, func(text string) string {
		return text + fmt.Sprintf("\n[shards.added]\nhosts = [%q, %q]\nmonitor_user = 'client'\n[databases.added]\nshard = 'added'\ndbname = 'fleet'\n",
			v.fleet.Servers[0].Front, v.fleet.Servers[1].Front)
	})
	for _, site := range []string{inLoading, inReload} {
		v.order(trap.Always, site)
		Must(t, v.Signal(syscall.SIGHUP))
		v.awaitLog("reload failed", site)
		_, err := v.Console(t.Context(), "RELOAD")
		Mentions(t, "the answer to RELOAD", fmt.Sprint(err), "RELOAD failed")
	}
	v.order(trap.Nowhere, "now")
	Must(t, v.Signal(syscall.SIGHUP))
	v.awaitLog("settings reloaded")
	Should(t, v.run("added", "SELECT 1"))
	v.serves(writers, 0)
	Same(t, "errors of other clients", fmt.Sprint(writers.Failures()), "[]")
}

func TestPanicInTheLogOfAFullPool(t *testing.T) {
	t.Parallel()
	v := start(t, nil)
	writers := v.write("transaction")
	v.order(trap.Always, inFullPool)
	release := v.fill("transaction")
	v.awaitLog("panic recovered", inFullPool, "fullpoollog.go")
	Should(t, v.run("other", "SELECT 1"))
	v.lab.Waiting(2)
	release()
	v.serves(writers, 0)
	Same(t, "errors of the waiting clients", fmt.Sprint(writers.Failures()), "[]")
}

// The standby is promoted while the election cannot run, and the old primary stays writable.
func TestPanicInTheElection(t *testing.T) {
	t.Parallel()
	v := start(t, nil)
	writers, others := v.write("transaction"), v.write("other")
	began := time.Now()
	v.order(trap.Always, inElection)
	Await(t, "the shard is down", func() bool { return v.lab.Measured("internal_restarts_total") >= 3 })
	down := time.Now()
	Promoted(t, v.fleet.Servers[1].Node)
	Await(t, "seven restarts", func() bool { return v.lab.Measured("internal_restarts_total") >= 7 })
	if took := time.Since(began); took < 3*time.Second {
		t.Errorf("seven restarts in %v", took)
	}
	ShardShows(t, v.Member, "state", "unhealthy")
	v.serves(others, 0)
	Same(t, "stacks in the log", len(v.Lines(time.Time{}, "panic recovered", "election.(*Machine).Step")), 1)
	Same(t, "failures in the log", len(v.Lines(time.Time{}, "actor failed", `"outcome":"restarted"`)), 1)

	v.order(trap.Nowhere, "now")
	v.serves(writers, 1)
	late, _ := Late(writers, v.fleet.Servers[0], down)
	Same(t, "writes to the old primary", late, 0)
	Same(t, "errors at the other shard", fmt.Sprint(others.Failures()), "[]")
	Same(t, "fencepost_panics_total", v.lab.Measured("panics_total"), len(v.journal(trap.Sprung)))
}

func TestShutdownWhileAShardIsDown(t *testing.T) {
	t.Parallel()
	v := start(t, nil)
	v.order(trap.Always, inElection)
	Await(t, "the longest pause", func() bool { return v.lab.Measured("internal_restarts_total") >= 8 })
	Should(t, v.End())
}

// Each client gets an answer from a part that fails every time.
func TestPanicsThatRepeat(t *testing.T) {
	t.Parallel()
	v := start(t, nil)
	for _, site := range []string{inBarrier, inSessionEnd, inCheckout} {
		v.order(trap.Always, site)
		before := len(v.journal(trap.Sprung))
		Await(t, "four panics of "+site, func() bool {
			err := v.run("fresh", "SELECT count(*) FROM written")
			Same(t, fmt.Sprintf("%s fails the read (%v)", site, err), err != nil, site == inCheckout)
			return len(v.journal(trap.Sprung)) >= before+4
		})
	}
	v.order(trap.Nowhere, "now")
	Await(t, "the pool serves again", func() bool { return v.run("fresh", "SELECT 1") == nil })
	v.fill("fresh")()
	v.leaksNothing()
}

// The role's limit leaves the reader of the catalog only the pool's one connection.
func TestPanicWhileAConnectionIsBorrowed(t *testing.T) {
	t.Parallel()
	v := start(t, addLimitedPool)
	v.createLimitedRole()
	v.order(trap.Always, inBorrower)
	Await(t, "three borrowers panic", func() bool {
		Must(t, v.run("limited", "CREATE TABLE t (); DROP TABLE t", "SELECT 1"))
		return len(v.journal(trap.Sprung)) >= 3
	})
}
