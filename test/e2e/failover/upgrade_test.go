package failover

import (
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	processes "fencepost/soak/rig/program"
	. "fencepost/test/e2e"
)

// heldUpgrade is an upgrade during which the standby is promoted beside the primary. The old process lingers for client.
type heldUpgrade struct {
	*Group
	client          *Raw
	old, next       *processes.Process
	primary, copied *pgcluster.Node
}

func newHeldUpgrade(t *testing.T, oldProgram string, shard ...string) heldUpgrade {
	t.Helper()
	_, lines := upgradable(t)
	g := StartGroup(t, Front{Standbys: 1, Shard: append(shard, `on_promotion = "hold"`), Lines: lines})
	settings := g.Settings
	settings.Program = oldProgram
	g.Pooler = StartPooler(t, settings)
	u := heldUpgrade{Group: g, client: MustLogin(t, g.Transaction()), old: g.Pooler.Process(), primary: g.Nodes[0], copied: g.Nodes[1]}
	t.Cleanup(func() { u.client.Terminate() })
	u.next, _ = successor(g, u.old, g.Pooler.LogFile())
	g.Elects(u.primary, "healthy")
	g.Notes(u.copied.Addr(), "role=standby")
	Promoted(t, u.copied)
	holdsWrites(g, u.primary, u.copied)
	g.Logs("writes wait")
	return u
}

// passesOver checks that a server, which is the only one that runs, has answered and gets no client.
func passesOver(g *Group, only *pgcluster.Node) {
	g.T.Helper()
	g.Notes(only.Addr(), "read_only=no")
	refusesWrites(g)
}

// startAfterKill lets the old process outlive the new one, and starts a third while only the rejected server runs.
func (u heldUpgrade) startAfterKill() {
	u.T.Helper()
	Must(u.T, u.next.Kill())
	u.client.Terminate()
	<-u.old.Done()
	Must(u.T, u.primary.Stop(u.T.Context(), pgcluster.Fast))
	u.Pooler = StartPooler(u.T, u.Settings)
}

func TestUpgradeKeepsForget(t *testing.T) {
	t.Parallel()
	for _, variant := range []string{"state file", "no state file", "frozen", "last release"} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			var oldProgram string
			if variant == "last release" {
				oldProgram, _ = ReleasedProgram(t)
			}
			hasStateFile := variant == "state file" || variant == "last release"
			shard := []string{noStateFile}
			if hasStateFile {
				shard = []string{stateFile(t)}
			}
			u := newHeldUpgrade(t, oldProgram, shard...)
			if variant == "frozen" {
				Must(t, u.old.Signal(syscall.SIGSTOP))
			}
			u.Command(forgetHint)
			Must(t, u.primary.Stop(t.Context(), pgcluster.Fast))
			Must(t, u.old.Signal(syscall.SIGCONT))
			Must(t, u.primary.Start(t.Context()))
			u.Writes(u.primary)
			u.By("a write of the old process", u.primary)(u.client.Where(true))
			if hasStateFile {
				u.startAfterKill()
				passesOver(u.Group, u.copied)
			}
			Same(t, "writes at the rejected server", written(u.Group, u.copied), "0")
		})
	}
}

func TestUpgradeKeepsAccept(t *testing.T) {
	t.Parallel()
	u := newHeldUpgrade(t, "", noStateFile)
	u.Command("ACCEPT main")
	u.By("a write of the old process", u.copied)(u.client.Where(true))
}

// The new process needs no FORGET for hosts of its own, but whoever runs one hears of the process that still serves the old cluster.
func TestUpgradeToAnotherCluster(t *testing.T) {
	t.Parallel()
	_, lines := upgradable(t)
	g, green := NewGroup(t, Front{Lines: lines}), StartGroup(t, Front{})
	client := MustLogin(t, g.Transaction())
	defer client.Terminate()
	g.Pooler.Edit(t, func(text string) string { return ReplaceLine(text, "hosts", Hosts(green.Node)) })
	successor(g, g.Pooler.Process(), g.Pooler.LogFile())
	g.Writes(green.Node)
	console := g.Console()
	defer console.Terminate()
	said, err := console.Exchange(1, Query(forgetHint))
	Must(t, err)
	Mentions(t, "FORGET", said, "its shard main has other hosts")
}

// bringBackDeposed fails over, and then leaves only the deposed primary running.
func bringBackDeposed(g *Group) (deposed *pgcluster.Node) {
	g.T.Helper()
	deposed, next := g.Nodes[0], g.Nodes[1]
	Must(g.T, deposed.Stop(g.T.Context(), pgcluster.Fast))
	g.Promote(next)
	g.Writes(next)
	Must(g.T, next.Stop(g.T.Context(), pgcluster.Fast))
	Must(g.T, deposed.Start(g.T.Context()))
	return deposed
}

func TestUpgradeWithoutStateFileKeepsTheFailover(t *testing.T) {
	t.Parallel()
	_, lines := upgradable(t)
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{noStateFile}, Lines: lines})
	deposed := bringBackDeposed(g)
	second, log := successor(g, g.Pooler.Process(), g.Pooler.LogFile())
	<-g.Pooler.Process().Done()
	successor(g, second, log)
	passesOver(g, deposed)
}

// The last release writes a state file that this version obeys, and obeys the one that this version writes.
func TestStateFileGoesBothWays(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1, Shard: []string{stateFile(t), FollowPromotions}})
	released, _ := ReleasedProgram(t)
	knowsLastPrimary := func() {
		t.Helper()
		g.Logs("shard: state file read")
		Same(t, "warnings about the last primary", len(g.Pooler.Lines(time.Time{}, "the last primary's position is not known")), 0)
	}
	g.Settings.Program = released
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(g.Node)
	deposed := bringBackDeposed(g)
	g.Settings.Program = ""
	restartPooler(g, `"timeline":2`)
	passesOver(g, deposed)
	knowsLastPrimary()

	Must(t, g.Node.Start(t.Context()))
	g.Writes(g.Node)
	g.Command(forgetHint)
	g.Writes(g.Node)
	Must(t, g.Node.Stop(t.Context(), pgcluster.Fast))
	Same(t, "the .primary file", string(stateText(g, ".primary")), "")
	g.Settings.Program = released
	restartPooler(g, `"generation":1,"timeline":2`)
	passesOver(g, deposed)
	knowsLastPrimary()
}
