package e2e

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
	process "fencepost/soak/rig/program"
)

// releasedProgram builds a release from the history. FENCEPOST_E2E_RELEASED names another commit. The result is kept in the cache
// folder, because Go compiles a source tree anew in each temporary folder.
func releasedProgram(t *testing.T, release string) (path, source string) {
	t.Helper()
	name := cmp.Or(os.Getenv("FENCEPOST_E2E_RELEASED"), release)
	out, err := exec.Command("git", "-C", "../..", "rev-parse", "--verify", name+"^{commit}").Output()
	if err != nil {
		t.Skipf("the history with the commit %s is not here (git fetch --unshallow): %v", name, err)
	}
	commit := strings.TrimSpace(string(out))
	source, err = cached("released-"+commit+"-"+runtime.Version(), func(dir string) error { return buildCommit(commit, dir) })
	must(t, err)
	return filepath.Join(source, "bin", "fencepost"), source
}

// buildCommit unpacks a commit into dir and builds bin/fencepost there.
func buildCommit(commit, dir string) error {
	archive, err := exec.Command("git", "-C", "../..", "archive", commit).Output()
	if err != nil {
		return fmt.Errorf("git archive %s: %w", commit, err)
	}
	unpack := exec.Command("tar", "-x", "-C", dir)
	unpack.Stdin = bytes.NewReader(archive)
	if err := process.Run(unpack); err != nil {
		return err
	}
	return process.Run(exec.Command("go", "build", "-C", dir, "-buildvcs=false", "-ldflags=-w", "-o", "bin/", "./cmd/fencepost"))
}

// Members of the release and of today share a fleet: cancels cross between them, either one leads a SWITCHOVER, each is replaced by the other
// version and finds its floor, and nobody raises an alarm.
func TestReleasedMemberInTheFleet(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	old, _ := releasedProgram(t, firstRelease)
	today, err := program()
	must(t, err)
	today, err = filepath.Abs(today)
	must(t, err)
	links := []string{t.TempDir() + "/fencepost", t.TempDir() + "/fencepost"}
	must(t, errors.Join(os.Symlink(today, links[0]), os.Symlink(old, links[1])))
	l := startFleet(t, fleet.Config{Programs: links, State: true,
		Change: func(_ int, s product.Settings) { s["fencepost"]["event_loop"] = "epoll" }}) // the release has no io_uring
	calm := func() {
		t.Helper()
		for _, m := range l.Members {
			for _, alarm := range []string{"this member's name", "another version", "cannot be used"} {
				if lines := m.Lines(time.Time{}, alarm); len(lines) > 0 {
					t.Fatalf("%s: %s", m.Name, lines[0].Text)
				}
			}
			problems, err := m.Problems(ctx)
			if must(t, err); strings.Contains(problems, "settings differ") { // late pings on a busy machine are problems too
				t.Errorf("SHOW FLEET at %s: %s", m.Name, problems)
			}
		}
	}

	cancels, err := l.RandomCancels(ctx, fleet.Cancels{Count: 60})
	must(t, err)
	if cancels.Far == 0 || cancels.Missed+cancels.Foreign+len(cancels.Errors) > 0 {
		t.Error(cancels)
	}
	calm()
	for range 2 { // the first member gives the order
		r, err := l.Switchover(ctx, 2)
		must(t, err)
		if len(r.Errors) > 0 || len(r.Members) != len(l.Members) {
			t.Errorf("led by %s: %s: %v", l.Members[0].Name, r, r.Errors)
		}
		l.Members[0], l.Members[1] = l.Members[1], l.Members[0]
	}
	calm()

	for i, next := range []string{old, today} { // a rollback, and an upgrade
		m, began := l.Members[i], time.Now().Truncate(time.Millisecond)
		must(t, errors.Join(m.Stop(), os.Remove(links[i]), os.Symlink(next, links[i]), m.Start(ctx), l.Whole(ctx, l.Primary())))
		await(t, m.Name+" has read its floor", func() bool { return len(m.Lines(began, "shard: state file read", "timeline 3")) > 0 })
	}
	calm()
}
