package quick

import (
	"testing"

	"fencepost/soak/fleet"
	. "fencepost/test/e2e"
)

func TestSessionFollowsAFailover(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	c := MustLogin(t, g.Transaction())
	c.Does(t, "SET work_mem = '7MB'")
	g.By("a write before the failover", old)(c.Where(true))

	Must(t, old.Kill())
	g.Promote(next)
	g.Elects(next, "healthy")
	g.By("a write after the failover", next)(c.Where(true))
	c.Asks(t, "SHOW work_mem", "7MB")
}

// The old primary goes on running and would accept every write.
func TestOldPrimaryGetsNoWrites(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{FollowPromotions}})
	old, next := g.Nodes[0], g.Nodes[1]
	g.Writes(old)

	g.Promote(next)
	g.Elects(next, "healthy")
	for range 10 {
		g.Writes(next)
	}
}

func TestFreshReadOnAStandby(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1, Lines: []string{`reads = "fresh"`, `reads_wait = "200ms"`, CatalogStaysKnown}})
	standby := g.Nodes[1]
	g.SQL("CREATE TABLE notes AS SELECT 'old'::text AS note", "GRANT ALL ON notes TO PUBLIC")
	g.SQL(CreateServerSign)
	Must(t, standby.Configure(map[string]string{ServerSign: "off"}))
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Pooler = StartPooler(t, g.Settings)
	c := MustLogin(t, g.Transaction())
	Await(t, "the standby answers", func() bool {
		note, err := c.Query("SELECT concat(note, ' ', public.server()) FROM notes")
		Must(t, err)
		return note == "old S"
	})

	Must(t, standby.Exec(t.Context(), "SELECT pg_wal_replay_pause()"))
	g.SQL("UPDATE notes SET note = 'new'")
	c.Asks(t, "SELECT note FROM notes", "new")
}

func TestFleetCancelsAndSwitchesOver(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{})
	cancels, err := l.RandomCancels(t.Context(), fleet.Cancels{Count: 30})
	Must(t, err)
	if cancels.Far == 0 || cancels.Missed+cancels.Foreign+len(cancels.Errors) > 0 {
		t.Error(cancels)
	}

	switchover, err := l.Switchover(t.Context(), 1)
	Must(t, err)
	Same(t, "members that took part", len(switchover.Members), len(l.Members))
	if len(switchover.Errors) > 0 {
		t.Errorf("clients saw errors during the switchover: %v", switchover.Errors)
	}
}
