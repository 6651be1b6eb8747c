package admin

import (
	"strings"
	"testing"
	"time"
)

// fall has c fall silent, or come back.
func (f *fakeFleet) fall(silent bool) {
	f.set(func(f *fakeFleet) { f.torn, f.description.Size = silent, 3 })
}

// A member that falls silent while writes are paused ends a SWITCHOVER that does not name it, and one that the fleet did not ask keeps it from
// saying that writes are paused.
func TestMemberFallsSilent(t *testing.T) {
	fleetTest(t, func(t *testing.T, p, b *process, f *fakeFleet, m *fakeMember) {
		row := []string{"yes", oldPrimary, oldPrimary, "0", "0"}
		m.script = scripted(&row)
		atRest(p, b)
		f.set(func(f *fakeFleet) { f.members = f.members[:2] })
		o := p.switchOver("SWITCHOVER main")
		time.Sleep(time.Second)
		if got := o.all(); got != "" {
			t.Fatalf("told %q though c was not asked", got)
		}
		f.set(func(f *fakeFleet) { f.members = append(f.members, m) })
		time.Sleep(2 * firstBeats)
		if got := o.all(); got != goNow {
			t.Fatalf("told %q", got)
		}
		f.fall(true)
		time.Sleep(heartbeat)
		if got, want := o.last(), "ERROR 08P01 SWITCHOVER of shard main was aborted, writes resume\n  2 of 3 members are reachable; unreachable: c\n  An unreachable member"; !strings.HasPrefix(got, want) {
			t.Error(got)
		}
		if p.shards[0].held() || b.shards[0].held() {
			t.Error("writes wait")
		}
	})
}

func TestSwitchoverWithout(t *testing.T) {
	fleetTest(t, func(t *testing.T, p, b *process, f *fakeFleet, m *fakeMember) {
		atRest(p, b)
		f.set(func(f *fakeFleet) { f.members = f.members[:2] })
		f.fall(true)
		o := p.switchOver(`SWITCHOVER main 60 WITHOUT "c"`)
		time.Sleep(2 * firstBeats)
		if got, want := o.all(), strings.Replace(goNow, "member:", "member but c:", 1); got != want {
			t.Errorf("told %q", got)
		}
	})
}

func TestMemberJoinsDuringPause(t *testing.T) {
	fleetTest(t, func(t *testing.T, p, b *process, f *fakeFleet, m *fakeMember) {
		f.set(func(f *fakeFleet) { f.members = f.members[:2] })
		b.lanes[1].set(func(l *fakeLanes) { l.busy = 1 })
		s := p.session("ops")
		s.send("PAUSE FLEET")
		time.Sleep(time.Second)
		f.set(func(f *fakeFleet) { f.members = append(f.members, m) })
		b.lanes[1].set(func(l *fakeLanes) { l.busy = 0 })
		if got := s.answer(); !strings.HasSuffix(got, "c|10.0.1.3:7946|ok\n= PAUSE\n") {
			t.Error(got)
		}
	})
}

// A PAUSE FLEET that is whole only at its beginning is undone.
func TestMemberFallsSilentDuringPause(t *testing.T) {
	for name, c := range map[string]struct {
		change func(f *fakeFleet, m *fakeMember)
		want   string
	}{
		"silent": {func(f *fakeFleet, _ *fakeMember) { f.fall(true) }, "ERROR 08P01 2 of 3 members are reachable; unreachable: c\n  It was undone"},
		"comes":  {func(f *fakeFleet, _ *fakeMember) {}, "ERROR 08P01 member c joined in the meantime and has not run the command\n  It was undone"},
	} {
		t.Run(name, func(t *testing.T) {
			fleetTest(t, func(t *testing.T, p, b *process, f *fakeFleet, m *fakeMember) {
				f.set(func(f *fakeFleet) { f.members = f.members[:2] })
				b.lanes[1].set(func(l *fakeLanes) { l.busy = 1 })
				s := p.session("ops")
				s.send("PAUSE FLEET")
				time.Sleep(time.Second)
				c.change(f, m)
				b.lanes[1].set(func(l *fakeLanes) { l.busy = 0 })
				if got := s.answer(); !strings.HasPrefix(got, c.want) {
					t.Error(got)
				}
				for _, of := range []*process{p, b} {
					if at := paused(t, of); at != "no[0 0 0]" {
						t.Errorf("paused: %s", at)
					}
				}
			})
		})
	}
}

// An operator who has resumed one member can close the gap without resuming the others first.
func TestPauseFleetCanBeRepeated(t *testing.T) {
	fleetTest(t, func(t *testing.T, p, b *process, _ *fakeFleet, c *fakeMember) {
		s := p.session("ops")
		expect := func(command, answer, state string) {
			t.Helper()
			if got := s.query(command); !strings.Contains(got, answer) {
				t.Errorf("%s: %s", command, got)
			}
			for _, member := range []*process{p, b} {
				if got := paused(t, member); !strings.HasPrefix(got, state) {
					t.Errorf("paused after %s: %s", command, got)
				}
			}
		}
		expect("PAUSE FLEET", "= PAUSE", "yes")
		b.session("ops").query("RESUME")
		expect("PAUSE FLEET", "= PAUSE", "yes")
		c.script = func(string, []string) ([][]string, string) { return nil, "cannot" }
		expect("PAUSE FLEET", "failed on 1 of 3", "yes")
		c.script = func(string, []string) ([][]string, string) { return nil, "" }
		expect("RESUME FLEET", "= RESUME", "no")
	})
}

func TestResumeFleetSaysWhatStaysPaused(t *testing.T) {
	fleetTest(t, func(t *testing.T, p, _ *process, f *fakeFleet, _ *fakeMember) {
		s := p.session("ops")
		expect := func(command, want string) {
			t.Helper()
			if got := s.query(command); !strings.Contains(got, want) {
				t.Errorf("%s: %s", command, got)
			}
		}
		s.query("PAUSE app FLEET")
		expect("RESUME FLEET", `database app stays paused until RESUME "app" FLEET`)
		s.query("PAUSE FLEET")
		expect("RESUME app FLEET", "all databases stay paused until RESUME FLEET")
		f.fall(true)
		expect("RESUME FLEET", "member c is missing")
	})
}
