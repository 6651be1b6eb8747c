//go:build linux

package troubles

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"fencepost/soak/rig/poll"
	"fencepost/test/kit/fakedns"
)

// witness waits for the evidence that the trouble has taken effect.
func (r *run) witness(what string, so func() bool) {
	r.t.Helper()
	poll.Await(r.t, "no evidence that "+what, so)
}

// witnessInProc waits until a file of the pooler's folder in /proc matches a pattern.
func (r *run) witnessInProc(file, pattern string) {
	r.t.Helper()
	wanted := regexp.MustCompile(pattern)
	r.witness(file+" has "+pattern, func() bool {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", r.process.PID(), file))
		return err == nil && wanted.Match(text)
	})
}

// witnessOwnClock makes sure that the pooler has entered the time namespace, which older kernels do only at a fork.
func (r *run) witnessOwnClock() {
	r.t.Helper()
	ours, err := os.Readlink("/proc/self/ns/time")
	r.must(err)
	r.witness("the pooler has its own clock", func() bool {
		theirs, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/time", r.process.PID()))
		return err == nil && theirs != ours
	})
}

// witnessHangingDisk looks up no file. That would lock the folder, and a pooler that waits for this lock cannot even be killed.
func (r *run) witnessHangingDisk() {
	r.t.Helper()
	var answered atomic.Bool
	go func() { // ends when the disk is unmounted
		_ = unix.Statfs(r.path("disk"), new(unix.Statfs_t))
		answered.Store(true)
	}()
	if !poll.Stays(200*time.Millisecond, func() bool { return !answered.Load() }) {
		r.t.Fatal("the disk does not hang")
	}
}

func (r *run) witnessStateFile() {
	r.t.Helper()
	r.witness("the state file is written", func() bool {
		_, err := os.Stat(r.settings.stateFile)
		return err == nil || r.who != withTOML
	})
}

// witnessStateTrouble waits until Fencepost has met the trouble with its state file. The other two runs have no such file.
func (r *run) witnessStateTrouble(text string) {
	r.t.Helper()
	if r.who == withTOML {
		r.witness("Fencepost has logged "+text, func() bool { return strings.Contains(r.log(), text) })
	}
}

func (r *run) witnessInServerLog(text string) {
	r.t.Helper()
	r.witness("the server has logged "+text, func() bool { return strings.Contains(r.server.Log(), text) })
}

func (r *run) witnessQueries(s *fakedns.Server) {
	r.t.Helper()
	r.witness("the name server has got a query", func() bool { return s.Queries() > 0 })
}
