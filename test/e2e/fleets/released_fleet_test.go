package fleets

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/soak/fleet"
	. "fencepost/test/e2e"
)

// Members of the last release and of today share a fleet: cancels cross between them, either one leads a SWITCHOVER, each is replaced by the other
// version and finds its floor, and nobody raises an alarm. The file leaves the settings whose defaults differ alone.
func TestReleasedMemberInTheFleet(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	old, _ := ReleasedProgram(t)
	today, err := Program()
	Must(t, err)
	today, err = filepath.Abs(today)
	Must(t, err)
	links := []string{t.TempDir() + "/fencepost", t.TempDir() + "/fencepost"}
	Must(t, errors.Join(os.Symlink(today, links[0]), os.Symlink(old, links[1])))
	l := StartFleet(t, fleet.Config{Programs: links, State: true})
	calm := func() {
		t.Helper()
		for _, m := range l.Members {
			for _, alarm := range []string{"this member's name", "another version", "cannot be used", "too old"} {
				if lines := m.Lines(time.Time{}, alarm); len(lines) > 0 {
					t.Fatalf("%s: %s", m.Name, lines[0].Text)
				}
			}
			problems, err := m.Problems(ctx)
			if Must(t, err); strings.Contains(problems, "settings differ") { // late pings on a busy machine are problems too
				t.Errorf("SHOW FLEET at %s: %s", m.Name, problems)
			}
		}
	}

	cancels, err := l.RandomCancels(ctx, fleet.Cancels{Count: 60})
	Must(t, err)
	if cancels.Far == 0 || cancels.Missed+cancels.Foreign+len(cancels.Errors) > 0 {
		t.Error(cancels)
	}
	caller := MustLogin(t, Place{Addr: l.Members[0].Addr, Database: "transaction"})
	target := MustLogin(t, Place{Addr: l.Members[1].Addr, Database: "transaction"})
	caller.Asks(t, fmt.Sprintf("SELECT pg_terminate_backend(%d)", target.PID), "t")
	caller.Terminate()
	target.Terminate()
	calm()
	for range 2 { // the first member gives the order
		r, err := l.Switchover(ctx, 2)
		Must(t, err)
		if len(r.Errors) > 0 || len(r.Members) != len(l.Members) {
			t.Errorf("led by %s: %s: %v", l.Members[0].Name, r, r.Errors)
		}
		l.Members[0], l.Members[1] = l.Members[1], l.Members[0]
	}
	calm()

	for i, next := range []string{old, today} { // a rollback, and an upgrade
		m, began := l.Members[i], time.Now().Truncate(time.Millisecond)
		Must(t, errors.Join(m.Stop(), os.Remove(links[i]), os.Symlink(next, links[i]), m.Start(ctx), l.Whole(ctx, l.Primary())))
		Await(t, m.Name+" has read its floor", func() bool { return len(m.Lines(began, "shard: state file read", "timeline 3")) > 0 })
	}
	calm()
}
