package fleets

import (
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/statefile"
	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

func (p *planned) does(m *fleet.Member, commands ...string) {
	p.t.Helper()
	for _, sql := range commands {
		if _, err := m.Console(p.t.Context(), sql); err != nil {
			p.t.Fatalf("%s at %s: %s", sql, m.Name, detail(err))
		}
	}
}

func (p *planned) lists(m *fleet.Member, state string, at *fleet.Member) {
	p.t.Helper()
	Await(p.t, at.Name+" lists "+m.Name+" as "+state, func() bool {
		rows, err := at.Fleet(p.t.Context())
		Must(p.t, err)
		return slices.ContainsFunc(rows, func(r map[string]string) bool { return r["member"] == m.Name && r["state"] == state })
	})
}

func (p *planned) writersAt(m *fleet.Member, database string) *writer.Group {
	w := p.Write(database, each, m.Addr)
	p.t.Cleanup(w.End)
	return w
}

// wait checks that writers who have begun during a pause get no write through.
func (p *planned) wait(d time.Duration, writers ...*writer.Group) {
	p.t.Helper()
	hasWritten := func(w *writer.Group) bool { return len(w.Acks()) > 0 }
	if !poll.Stays(d, func() bool { return !slices.ContainsFunc(writers, hasWritten) }) {
		p.t.Fatal("a write was acknowledged during the pause")
	}
}

// patientJoin keeps a starting member on a busy machine from going on alone.
var patientJoin = []string{`fleet_join_wait = "1m"`}

func TestMemberBeyondFleetSizeIsMissed(t *testing.T) {
	t.Parallel()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Change: func(_ int, s product.Settings) {
		s["fleet"]["fleet_size"] = 2
		s["fleet"]["fleet_max_db_connections"] = 40
	}})}
	first, second, cut := p.Members[0], p.Members[1], p.Members[2]
	shows(t, first, "3 members are alive, fleet_size is 2")
	w := p.writersAt(cut, "transaction")
	Must(t, errors.Join(p.Net.Cut(cut.Name, first.Name), p.Net.Cut(cut.Name, second.Name)))
	missed(t, cut, first, second)
	for _, sql := range []string{"SWITCHOVER main 1", "PAUSE FLEET"} {
		_, err := first.Console(t.Context(), sql)
		p.write(p.Servers[0], w)
		if !strings.Contains(detail(err), "unreachable: "+cut.Name) {
			t.Fatalf("%s, while %s acknowledges writes: %s", sql, cut.Name, detail(err))
		}
	}
}

// The only member that knows of the missing one restarts, and fleet_size does not expect another.
func TestMissingMemberOutlastsARestart(t *testing.T) {
	t.Parallel()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Members: 2, State: true, Change: func(_ int, s product.Settings) {
		s["fleet"]["fleet_size"] = 1
	}})}
	m, cut := p.Members[0], p.Members[1]
	restart := func(missing int) {
		Await(t, "the state file is current", func() bool {
			return len(statefile.Disk{}.Load(p.StateFile(m.Name), zerolog.Nop()).MissingMembers.Values()) == missing
		})
		Must(t, errors.Join(m.Stop(), m.Start(t.Context())))
		ShardShows(t, m, "elected", p.Servers[0].Front)
	}
	Must(t, p.Net.Cut(cut.Name, m.Name))
	missed(t, cut, m)
	restart(1)
	_, err := m.Console(t.Context(), "PAUSE FLEET")
	Mentions(t, "PAUSE FLEET", detail(err), "unreachable: "+cut.Name)

	p.does(m, "DISMISS "+cut.Name)
	restart(0)
	p.does(m, "PAUSE FLEET", "RESUME FLEET")
}

func TestDismissedMemberLearnsOfAResume(t *testing.T) {
	t.Parallel()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{})}
	first, second, silent := p.Members[0], p.Members[1], p.Members[2]
	p.does(first, "PAUSE FLEET")
	w := p.writersAt(silent, "transaction")
	// It is frozen, because a cut in the lab's network also loses commands between the other two.
	Must(t, silent.Signal(syscall.SIGSTOP))
	defer silent.Signal(syscall.SIGCONT) //nolint:errcheck // the test is over
	missed(t, silent, first, second)
	p.does(first, "RESUME FLEET")
	p.does(second, "DISMISS "+silent.Name)
	p.lists(silent, "left", first)
	p.does(first, "PAUSE FLEET", "RESUME FLEET")

	// It has missed the RESUME, and learns of it when it is back.
	Must(t, silent.Signal(syscall.SIGCONT))
	p.resumed(w)
}

func TestMemberThatLeftBlocksNothing(t *testing.T) {
	t.Parallel()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{})}
	Must(t, p.Members[2].Stop())
	p.lists(p.Members[2], "left", p.Members[0])
	p.does(p.Members[0], "PAUSE FLEET", "RESUME FLEET")
	p.another(false)
}

func TestMemberStartsDuringAPause(t *testing.T) {
	t.Parallel()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Members: 2, Fleet: patientJoin, Change: func(i int, s product.Settings) {
		if i == 0 {
			return
		}
		primary := s["shards"]["main"].(product.Section)["hosts"].([]string)[0]
		s["shards"]["static"] = product.Section{"hosts": []any{product.Section{"addr": primary, "role": "any"}}}
		s["databases"]["static"] = product.Section{"shard": "static", "dbname": fleet.Database, "pool_mode": "transaction"}
	}})}
	first, second := p.Members[0], p.Members[1]
	p.does(first, "PAUSE FLEET")
	Must(t, first.Stop())
	tracked := p.writersAt(first, "transaction")
	Must(t, errors.Join(first.Start(t.Context()), p.Whole(t.Context(), p.Servers[0])))
	p.wait(500*time.Millisecond, tracked)

	// The other member has clients before it hears the fleet, on a shard that tracks no primary.
	Must(t, errors.Join(second.Stop(), p.Net.Cut(first.Name, second.Name), second.Start(t.Context())))
	static := p.writersAt(second, "static")
	p.wait(500*time.Millisecond, static)
	Must(t, p.Net.Heal(first.Name, second.Name))
	p.lists(first, "alive", second)
	p.lists(second, "alive", first)
	p.wait(500*time.Millisecond, tracked, static)

	// If each member is resumed in turn, no pause is left for the next one that starts.
	p.does(first, "RESUME")
	p.resumed(tracked)
	Same(t, "writes at the member that is still paused", len(static.Acks()), 0)
	p.does(second, "RESUME")
	Must(t, errors.Join(second.Stop(), second.Start(t.Context())))
	p.resumed(static)
}

func TestRenamedShardStaysPaused(t *testing.T) {
	t.Parallel()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Members: 2})}
	rename := func(from, to string) {
		for _, m := range p.Members {
			text, err := os.ReadFile(m.File)
			Must(t, errors.Join(err, m.Rewrite(strings.ReplaceAll(string(text), from, to))))
			p.does(m, "RELOAD")
		}
	}
	p.does(p.Members[0], "PAUSE transaction FLEET")
	w := p.writersAt(p.Members[1], "transaction")
	rename("main", "renamed")
	o := p.pause(p.Members[0], "SWITCHOVER renamed 60")
	p.does(p.Members[0], "RESUME transaction FLEET")
	rename("renamed", "third")
	p.wait(time.Second, w)
	Must(t, p.Servers[0].Stop(t.Context(), pgcluster.Fast))
	Promoted(t, p.Servers[1].Node)
	p.await("the SWITCHOVER is over", o.ended)
	Must(t, o.err)
	p.write(p.Servers[1], w)
}

func TestRollWithAReleasedMember(t *testing.T) {
	t.Parallel()
	program, _ := ReleasedProgram(t)
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Programs: []string{program}, Fleet: patientJoin})}
	released, current, newcomer := p.Members[0], p.Members[1], p.Members[2]
	p.does(released, "PAUSE FLEET")
	Must(t, newcomer.Stop())
	w := p.writersAt(newcomer, "transaction")
	Must(t, errors.Join(newcomer.Start(t.Context()), p.Whole(t.Context(), p.Servers[0])))
	p.wait(500*time.Millisecond, w)
	p.does(released, "RESUME FLEET")
	p.resumed(w)
	w.End()

	p.does(current, "PAUSE FLEET")
	w = p.writersAt(released, "session")
	p.wait(500*time.Millisecond, w)
	p.does(current, "RESUME FLEET")
	p.resumed(w)
	w.End()

	Must(t, released.Stop())
	p.lists(released, "left", current)
	p.does(current, "PAUSE FLEET", "RESUME FLEET")
	Same(t, "complaints of the released member", len(released.Lines(time.Time{}, "another version")), 0)
}
