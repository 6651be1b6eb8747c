package fleets

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/statefile"
	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// A member is down during a blue/green cutover, and returns with its old hosts: first with its state file, then without.
func TestMemberMissedACutover(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	l := StartFleet(t, fleet.Config{Members: 2, State: true, Lines: ShortWait})
	green := StartFleet(t, fleet.Config{Members: 1, Alone: true}).Servers[0]
	stayed, missed := l.Members[0], l.Members[1]
	console := func(m *fleet.Member, commands ...string) {
		t.Helper()
		for _, command := range commands {
			_, err := m.Console(ctx, command)
			Must(t, err)
		}
	}
	listGreen := func(m *fleet.Member) {
		text, err := os.ReadFile(m.File)
		Must(t, err)
		Must(t, m.Rewrite(ReplaceLine(string(text), "hosts", fmt.Sprintf("hosts = [%q]", green.Addr()))))
	}
	Must(t, missed.Stop())
	listGreen(stayed)
	console(stayed, "RELOAD FLEET", "FORGET main FLEET")
	ShardShows(t, stayed, "elected", green.Addr())

	for _, keepsState := range []bool{true, false} {
		if !keepsState {
			Must(t, missed.Stop())
			Must(t, os.Remove(l.StateFile(missed.Name)))
		}
		Must(t, missed.Start(ctx))
		_, err := missed.Connect(ctx, "transaction")
		if err == nil || !strings.Contains(err.Error(), "57P03") {
			t.Fatalf("a login at the member that missed the cutover: %v", err)
		}
		ShardShows(t, missed, "hint", "Member "+stayed.Name+" writes to "+green.Addr())
		if rows, err := missed.Console(ctx, "SHOW EXPLANATIONS"); !strings.Contains(fmt.Sprint(rows), "was absent when FORGET was run") {
			t.Errorf("the member does not say why: %v, %v", rows, err)
		}
		row, err := stayed.Shard(ctx)
		Must(t, err)
		Same(t, "the primary of the fleet", row["elected"], green.Addr())
	}

	listGreen(missed)
	console(missed, "RELOAD", "FORGET main")
	for _, m := range l.Members {
		ShardShows(t, m, "elected", green.Addr())
	}
}

// A member is down while an operator rejects a promotion. The others then restart together, so that nobody has the order in memory.
func TestMissedForgetOutlastsARestartOfTheFleet(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Members: 4, State: true})}
	stayed, absent, newcomer := p.Members[:2], p.Members[2], p.Members[3]
	old, promoted := p.Servers[0], p.Servers[1]
	Must(t, errors.Join(newcomer.Stop(), os.Remove(p.StateFile(newcomer.Name)), os.Remove(p.StateFile(newcomer.Name)+".record")))
	Must(t, old.Stop(ctx, pgcluster.Fast))
	Promoted(t, promoted.Node)
	Must(t, p.Whole(ctx, promoted))
	Must(t, errors.Join(absent.Stop(), promoted.Kill(), old.Start(ctx)))
	p.does(stayed[0], "FORGET main FLEET")
	Must(t, p.Whole(ctx, old))

	Must(t, errors.Join(stayed[0].Stop(), stayed[1].Stop()))
	restarted := time.Now()
	Must(t, errors.Join(stayed[0].Start(ctx), stayed[1].Start(ctx)))
	for _, m := range []*fleet.Member{absent, newcomer} {
		Must(t, m.Start(ctx))
		Must(t, p.Whole(ctx, old))
	}
	WriteAll(t, p.Lab, 1, old)
	for _, m := range stayed {
		Same(t, "the orders that "+m.Name+" has obeyed again", len(m.Lines(restarted, "FORGET: the system identifier")), 0)
	}
}

// A member is given the hosts of another cluster, and yields. It then loses contact with its fleet, and restarts.
func TestYieldOutlastsTheContact(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Members: 2, State: true})}
	other := StartFleet(t, fleet.Config{Members: 1, Alone: true})
	Must(t, other.Members[0].Stop())
	right, wrong, stranger := p.Members[0], p.Members[1], other.Servers[0]
	Must(t, wrong.Stop())
	text := ReplaceLine(File(t, wrong.File), "hosts", fmt.Sprintf("hosts = [%q]", stranger.Addr()))
	text = ReplaceLine(text, "state_file", fmt.Sprintf("state_file = %q", p.StateFile("wrong")))
	Must(t, errors.Join(wrong.Rewrite(text), wrong.Start(ctx)))
	w := p.writersAt(wrong, "transaction")
	Await(t, "the member has saved that it yields", func() bool {
		return statefile.Disk{}.Load(p.StateFile("wrong"), zerolog.Nop()).IdentityConfidence.Value.YieldedTo != 0
	})

	Must(t, p.Net.Cut(right.Name, wrong.Name))
	for _, restart := range []bool{false, true} {
		if restart {
			Must(t, errors.Join(wrong.Stop(), wrong.Start(ctx)))
		}
		Await(t, "the member has decided without its fleet", func() bool {
			row, err := wrong.Shard(ctx)
			Must(t, err)
			return row["elected"] != "NULL" || strings.Contains(row["hint"], "when it was last heard")
		})
		poll.Stays(time.Second, func() bool { return len(w.Acks()) == 0 })
		Same(t, "the rows in the other cluster", rowsOn(t, stranger), 0)
	}

	Must(t, right.Stop())
	p.does(wrong, "FORGET main")
	p.write(stranger, w)
}
