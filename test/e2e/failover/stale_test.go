package failover

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/internal/wire"
	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// wellBefore is more than the age of a missing commit that makes a promoted server out of date.
const wellBefore = 2200 * time.Millisecond

// promoteStale cuts a standby off, has 200 rows acknowledged, and promotes it when these are old. It returns once writes are held.
func promoteStale(g *Group, primaryHost string, copied *pgcluster.Node) {
	g.T.Helper()
	g.Detach(copied)
	acknowledge(g)
	g.SeenHost(primaryHost)
	seen := time.Now()
	Await(g.T, "the rows are old", func() bool { return time.Since(seen) > wellBefore })
	g.Seen(copied)
	Promoted(g.T, copied)
	hints(g, copied.Addr()+" was promoted without recent commits, and")
}

// waitsForAbsentPrimary checks that the copy gets no write, and that nothing advises FORGET.
func waitsForAbsentPrimary(g *Group) {
	g.T.Helper()
	var row map[string]string
	Await(g.T, "the primary is missed", func() bool {
		row = g.Shard()
		return row["elected"] != "NULL" || strings.Contains(row["hint"], "Bring that server back")
	})
	if row["elected"] != "NULL" {
		g.T.Fatalf("%s is elected, and clients see %s of 200 rows", row["elected"], rowsSeen(g))
	}
	refusesWrites(g)
	if advice := row["hint"] + explained(g); strings.Contains(advice, forgetHint) {
		g.T.Errorf("FORGET is advised while the primary is away: %s", advice)
	}
}

// refusesWrites checks that a client waits in vain, be it for its login or for its write.
func refusesWrites(g *Group) {
	g.T.Helper()
	withShortWait(g, func() {
		if port, err := Served(g.Transaction(), true); err == nil || !strings.Contains(err.Error(), "57P03") {
			g.T.Errorf("a write went to %q, %v; want 57P03", port, err)
		}
	})
}

// relist lists a server under another address from the next start of Fencepost on, and returns that address.
func relist(g *Group, n *pgcluster.Node) string {
	other := StartRelay(g.T, n.Addr()).Addr()
	g.Settings.Shard = strings.Replace(g.Settings.Shard, `"`+n.Addr()+`"`, `"`+other+`"`, 1)
	return other
}

// electsHost is Group.Elects for an address.
func electsHost(g *Group, host string) {
	g.T.Helper()
	Await(g.T, host+" is elected", func() bool { return g.Shard()["elected"] == host })
}

// answerTo runs a console command, and returns the messages and details of its notices.
func answerTo(g *Group, command string) (answer string) {
	g.T.Helper()
	c := g.Console()
	defer c.Terminate()
	Must(g.T, c.Send(Query(command)))
	for {
		m, err := c.Next()
		Must(g.T, err)
		switch m.Type {
		case wire.MsgErrorResponse:
			g.T.Fatalf("%s: %q", command, m.Body)
		case wire.MsgNoticeResponse:
			answer += Field(m.Body, wire.FieldMessage) + "\n" + Field(m.Body, wire.FieldDetail) + "\n"
		case wire.MsgReadyForQuery:
			return answer
		}
	}
}

// A standby that was cut off is promoted beside the primary. No absence of the primary gives it the writes.
func TestStaleCopyWaitsWhileThePrimaryRestarts(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{stateFile(t)}})
	primary, copied := g.Nodes[0], g.Nodes[1]
	promoteStale(g, primary.Addr(), copied)
	Must(t, primary.Stop(t.Context(), pgcluster.Fast))
	waitsForAbsentPrimary(g)

	relist(g, copied)
	restartPooler(g, "lacks_commits")
	waitsForAbsentPrimary(g)

	Must(t, primary.Start(t.Context()))
	hints(g, forgetHint)
	Mentions(t, "the answer", answerTo(g, forgetHint), primary.Addr()+" now gets the writes", "on timeline 2")
	Same(t, "rows that clients see", rowsSeen(g), "200")
}

// The standby was cut off while nobody wrote, so the rows that it lacks are new when it is promoted.
func TestCopyThatWasCutOffLongBeforeItsMissingRows(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	primary, copied := g.Nodes[0], g.Nodes[1]
	g.Detach(copied)
	g.Seen(copied)
	seen := time.Now()
	Await(t, "the standby has been cut off for long", func() bool { return time.Since(seen) > wellBefore })
	g.Seen(copied)
	acknowledge(g)
	Promoted(t, copied)
	hints(g, copied.Addr()+" was promoted without recent commits, and")
	Must(t, primary.Stop(t.Context(), pgcluster.Fast))
	waitsForAbsentPrimary(g)
}

// The standby is cut off and promoted while Fencepost is down, and there is no state file.
func TestCopyThatWasPromotedUnseen(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	primary, copied := g.Nodes[0], g.Nodes[1]
	g.Detach(copied)
	acknowledge(g)
	g.Pooler.Finish(t)
	Promoted(t, copied)
	g.Pooler = StartPooler(t, g.Settings)
	hints(g, copied.Addr()+" was promoted without recent commits, and")
	Must(t, primary.Stop(t.Context(), pgcluster.Fast))
	waitsForAbsentPrimary(g)
}

func TestStaleCopyWaitsWhileAProxyRestarts(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1, Shard: []string{FollowPromotions, `unhealthy_after = "3s"`}})
	primary, copied := g.Nodes[0], g.Nodes[1]
	proxy := StartRelay(t, primary.Addr())
	g.Settings.Shard = strings.Replace(g.Settings.Shard, primary.Addr(), proxy.Addr(), 1)
	g.Pooler = StartPooler(t, g.Settings)
	electsHost(g, proxy.Addr())
	promoteStale(g, proxy.Addr(), copied)

	Lead(proxy, FreeAddr(t))
	waitsForAbsentPrimary(g)
	proxy.Lead(primary.Addr())
	hints(g, forgetHint)

	Must(t, primary.Freeze())
	g.Notes(copied.Addr(), "note=may only be restarting") // unhealthy_after has passed
	waitsForAbsentPrimary(g)
	g.Command("ACCEPT main")
	g.Elects(copied, "healthy")
	Must(t, primary.Thaw())
}

// The primary dies during the hold, and its other standby is promoted. That one gets the copy's timeline number, and the writes.
func TestFailoverBesideAStaleCopy(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2, Shard: []string{FollowPromotions}})
	primary, copied, standby := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	promoteStale(g, primary.Addr(), copied)
	Must(t, primary.Stop(t.Context(), pgcluster.Fast))
	waitsForAbsentPrimary(g)
	g.Promote(standby)
	g.Elects(standby, "healthy")
	Same(t, "rows that clients see", rowsSeen(g), "200")
}

// The copy hangs when the operator runs FORGET, and wakes before the next election.
func TestForgetRejectsACopyThatHangs(t *testing.T) {
	t.Parallel()
	for name, policy := range map[string]string{"follow": FollowPromotions, "hold": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: 1, Shard: []string{policy, stateFile(t)}})
			primary, copied := g.Nodes[0], g.Nodes[1]
			promoteStale(g, primary.Addr(), copied)
			Must(t, copied.Freeze())
			g.Logs("writes no longer wait because of this server")
			c := g.Console()
			defer c.Terminate()
			Must(t, c.Send(Query(forgetHint)))
			Await(t, "FORGET is obeyed", func() bool { return g.Shard()["generation"] == "1" })
			Must(t, copied.Thaw())
			g.Notes(copied.Addr(), "role=writable", "note=rejected that promotion")
			Same(t, "rows that clients see", rowsSeen(g), "200")

			other := relist(g, copied)
			restartPooler(g, "withdrawn")
			g.Notes(other, "role=writable", "note=rejected that promotion")
			g.Writes(primary)
		})
	}
}

// FORGET while the primary is away rejects the held copy, and a second one does not undo that.
func TestForgetTwiceWhileThePrimaryIsAway(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{FollowPromotions}})
	primary, copied := g.Nodes[0], g.Nodes[1]
	promoteStale(g, primary.Addr(), copied)
	Must(t, primary.Stop(t.Context(), pgcluster.Fast))
	for _, command := range []string{forgetHint, forgetHint + " FLEET"} {
		Mentions(t, "the answer", answerTo(g, command), "No server gets the writes")
	}
	waitsForAbsentPrimary(g)
	Must(t, primary.Start(t.Context()))
	g.Elects(primary, "healthy")
	Same(t, "rows that clients see", rowsSeen(g), "200")
}

// After a restore FORGET must elect the only writable server, even a barred one. Its answer says so.
func TestForgetSaysThatItElectsABarredServer(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	primary, clone := g.Nodes[0], g.Nodes[1]
	Must(t, clone.Stop(t.Context(), pgcluster.Fast))
	Must(t, os.Remove(filepath.Join(clone.DataDir, "standby.signal")))
	Must(t, clone.Start(t.Context()))
	g.Notes(clone.Addr(), "note=lacks")
	Must(t, primary.Stop(t.Context(), pgcluster.Fast))
	waitsForAbsentPrimary(g)
	Mentions(t, "the answer", answerTo(g, forgetHint), clone.Addr()+" now gets the writes, and lacks what was written to the last primary "+primary.Addr())
	g.Writes(clone)
}

// After a failover the running primary is listed under another address, and Fencepost restarts with its state file.
func TestPrimaryAtAnotherAddress(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{stateFile(t)}})
	first, second := g.Nodes[0], g.Nodes[1]
	Must(t, first.Stop(t.Context(), pgcluster.Fast))
	g.Promote(second)
	acknowledge(g)
	other := relist(g, second)
	restartPooler(g, `"timeline":2`)
	g.Notes(other, "role=primary")
	Same(t, "the hint", g.Shard()["hint"], "NULL")
	if !t.Failed() {
		Same(t, "rows that clients see", rowsSeen(g), "200")
	}
}
