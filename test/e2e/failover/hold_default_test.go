package failover

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

// writeThroughEveryWayIn starts a Fencepost and a writer for each way in, and returns when all have written to the group's primary.
func writeThroughEveryWayIn(t *testing.T, g *Group) (poolers []*Pooler, writers []*writer.Group) {
	for _, way := range WaysIn {
		p := way.Start(t, g.Nodes[0].Addr(), g.Nodes[1].Addr())
		w := p.StartWriter(t)
		Must(t, w.Await(t.Context(), g.Node.Port, time.Time{}), way)
		poolers = append(poolers, p)
		writers = append(writers, w)
	}
	return poolers, writers
}

// awaitHoldOrElection returns when each process has decided what to do about a promoted server.
func awaitHoldOrElection(t *testing.T, poolers []*Pooler, promoted *pgcluster.Node) {
	for _, p := range poolers {
		Await(t, p.Name+" has seen the promotion", func() bool {
			return len(p.Lines(time.Time{}, "writes wait: it"))+len(p.Lines(time.Time{}, promoted.Addr()+" is writable on timeline 2")) > 0
		})
	}
}

// A standby is promoted by mistake, and rebuilt. Nobody tells Fencepost anything.
func TestMistakenPromotionLosesNoRow(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	primary, standby := g.Nodes[0], g.Nodes[1]
	poolers, writers := writeThroughEveryWayIn(t, g)
	Promoted(t, standby)
	awaitHoldOrElection(t, poolers, standby)
	Must(t, standby.Rebuild(t.Context(), primary))
	rebuilt := time.Now()
	for i, w := range writers {
		err := w.Await(t.Context(), primary.Port, rebuilt)
		Same(t, "rows lost by "+poolers[i].Name, LostRows(t, w, primary), 0)
		Must(t, err, poolers[i].Name)
	}

	// The rebuilt standby gets the same timeline again, and this time the failover is real.
	Must(t, primary.Stop(t.Context(), pgcluster.Fast))
	g.Promote(standby)
	for _, p := range poolers {
		p.Name += " again"
		Must(t, p.StartWriter(t).Await(t.Context(), standby.Port, time.Time{}), p.Name)
	}
}

// One member was down while the promoted server was rebuilt, and another one is of the last release.
func TestHoldEndsTowardsTheOldPrimaryInAFleet(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	released, _ := ReleasedProgram(t)
	l := StartFleet(t, fleet.Config{Programs: []string{released}, State: true, Change: Sharded(map[string]any{"on_promotion": "hold"})})
	primary, standby, absent := l.Servers[0], l.Servers[1], l.Members[2]
	WriteAll(t, l, 1, primary).End()
	Promoted(t, standby.Node)
	for _, m := range l.Members {
		ShardShows(t, m, "hint", "ACCEPT main")
	}
	Must(t, errors.Join(absent.Stop(), standby.Rebuild(ctx, primary.Node)))
	for _, m := range l.Members[:2] {
		ShardShows(t, m, "elected", primary.Front)
	}
	Must(t, absent.Start(ctx))
	WriteAll(t, l, 1, primary)
	for _, m := range l.Members {
		ShardShows(t, m, "floor", "1")
	}
}

// A promoted server that has only stopped may come back as the primary, so writes keep waiting while a second one is rebuilt.
func TestHoldGoesOnUntilEveryPromotionIsUndone(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2})
	primary, rebuilt, stopped := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	g.Writes(primary)
	for _, n := range []*pgcluster.Node{rebuilt, stopped} {
		Promoted(t, n)
		g.Notes(n.Addr(), "timeline=2", "role=writable")
	}
	Must(t, errors.Join(stopped.Stop(t.Context(), pgcluster.Fast), rebuilt.Rebuild(t.Context(), primary)))
	g.Notes(rebuilt.Addr(), "timeline=1", "role=standby")
	withShortWait(g, func() { g.NoPrimary() })

	Must(t, stopped.Rebuild(t.Context(), primary))
	g.Writes(primary)
	g.Logs("promotion undone")
}

// An address for readers moves from the promoted server to a standby that has never left the old primary, although it has just been
// restarted. That undoes nothing.
func TestHoldOutlastsAnAddressThatMovesToAnotherStandby(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 2})
	primary, promoted, other := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	readers := StartRelay(t, promoted.Addr())
	g.Settings.Shard = fmt.Sprintf("hosts = [%q, %q]", primary.Addr(), readers.Addr())
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(primary)
	Promoted(t, promoted)
	g.Notes(readers.Addr(), "timeline=2", "role=writable")
	Must(t, other.Restart(t.Context()))
	g.Until(other, "SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')")
	g.Seen(primary)
	Lead(readers, other.Addr())
	g.Notes(readers.Addr(), "timeline=1", "role=standby")
	withShortWait(g, func() { g.NoPrimary() })
}

// The primary has no room for the monitor of a restarted Fencepost when the standby is promoted by mistake.
func TestFullPrimaryHoldsAPromotion(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{stateFile(t), `monitor_user = "` + AppUser + `"`}})
	primary, standby := g.Nodes[0], g.Nodes[1]
	g.Writes(primary)
	Must(t, standby.Exec(t.Context(), "SELECT pg_wal_replay_pause()")) // The limit is to apply only at the primary.
	g.SQL("ALTER DATABASE postgres CONNECTION LIMIT 0", "ALTER DATABASE e2e CONNECTION LIMIT 0")
	restartPooler(g, `"timeline":1`)
	g.Notes(primary.Addr(), "note=53300")
	g.Notes(standby.Addr(), "role=standby")
	Promoted(t, standby)
	holdsWrites(g, primary, standby)

	g.SQL("ALTER DATABASE postgres CONNECTION LIMIT -1", "ALTER DATABASE e2e CONNECTION LIMIT -1")
	Must(t, standby.Rebuild(t.Context(), primary))
	g.Writes(primary)
}

// The monitors lose their connections to the primary and cannot log in again, while clients write on over the pools' connections.
func TestPrimaryThatRejectsTheMonitorHoldsAPromotion(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"CONNECTION LIMIT 0", "NOLOGIN"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			g := StartGroup(t, Front{Standbys: 1})
			primary, standby := g.Nodes[0], g.Nodes[1]
			poolers, writers := writeThroughEveryWayIn(t, g)
			g.SQL("ALTER ROLE " + AppUser + " " + how)
			g.SQL("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'fencepost monitor'")
			for _, p := range poolers {
				Await(t, p.Name+" is rejected", func() bool { return len(p.Lines(time.Time{}, "rejected its monitor")) > 0 })
			}
			Promoted(t, standby)
			awaitHoldOrElection(t, poolers, standby)
			g.SQL("ALTER ROLE " + AppUser + " LOGIN CONNECTION LIMIT -1")
			Must(t, standby.Rebuild(t.Context(), primary))
			rebuilt := time.Now()
			for i, w := range writers {
				err := w.Await(t.Context(), primary.Port, rebuilt)
				Same(t, "rows lost by "+poolers[i].Name, LostRows(t, w, primary), 0)
				Must(t, err, poolers[i].Name)
			}
		})
	}
}

// The primary stays full, so a monitor that gave up its connection during the hold could not see the hold's end.
func TestHoldEndsWhileThePrimaryIsFull(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	primary, standby := g.Nodes[0], g.Nodes[1]
	poolers, _ := writeThroughEveryWayIn(t, g)
	const limit = 10 // The rebuilt standby has the same limit, and so has room for the monitors.
	for range limit {
		direct, err := pgx.Connect(t.Context(), primary.URL(AppUser, AppPassword, "e2e"))
		Must(t, err)
		defer pgcluster.HangUp(direct)
	}
	g.SQL(fmt.Sprint("ALTER ROLE ", AppUser, " CONNECTION LIMIT ", limit))
	Promoted(t, standby)
	awaitHoldOrElection(t, poolers, standby)
	Must(t, standby.Rebuild(t.Context(), primary))
	for _, p := range poolers {
		Await(t, p.Name+" has ended the hold", func() bool { return len(p.Lines(time.Time{}, "promotion undone")) > 0 })
	}
}

// The old primary is known only by a virtual IP address, and goes on committing for a while before that address moves.
func TestHoldEndsWhenTheOnlyAddressOfThePrimaryMoves(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	virtual := StartRelay(t, old.Addr())
	g.Settings.Shard = fmt.Sprintf("hosts = [%q, %q]", virtual.Addr(), next.Addr())
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(old)
	g.Notes(next.Addr(), "role=standby")
	Promoted(t, next)
	holdsWrites(g, nil, next)
	began := time.Now()
	Await(t, "the old primary's further commits are old", func() bool {
		g.SQL("INSERT INTO written SELECT 'direct', coalesce(max(n), 0) + 1 FROM written")
		return time.Since(began) > 3*time.Second
	})
	virtual.Lead(next.Addr())
	g.Writes(next)
}

// A member is frozen from before the promotion until it is undone. The report of that promotion then still lies in its socket.
func TestThawedMemberRepeatsNoUndonePromotion(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{})
	primary, standby, frozen := l.Servers[0], l.Servers[1], l.Members[2]
	Freeze(t, frozen)
	frozenAt := time.Now()
	Promoted(t, standby.Node)
	ShardShows(t, l.Members[0], "hint", "ACCEPT main")
	Must(t, standby.Rebuild(t.Context(), primary.Node))
	for _, m := range l.Members[:2] {
		ShardShows(t, m, "elected", primary.Front)
	}
	Await(t, "the standstill is long", func() bool { return time.Since(frozenAt) > 8*time.Second })
	Must(t, frozen.Signal(syscall.SIGCONT))
	WriteAll(t, l, 1, primary)
	for _, m := range l.Members {
		Same(t, "reports of the promotion at "+m.Name, len(m.Lines(frozenAt.Add(8*time.Second), "shard: view", "on timeline 2")), 0)
	}
}
