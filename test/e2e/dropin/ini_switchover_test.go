package dropin

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

func TestReloadCannotSplitAShardDuringASwitchover(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	both := serversOf(g) + readWrite
	b := LayBouncer(t, g.Lab, withDatabases("app = "+both+"\nother = "+both, ""))
	b.Start(nil)
	client := b.Client()
	servedBy(t, "a read", old)(client.Where(false))

	console := b.Client("user", "ops", "database", "pgbouncer")
	Must(t, console.Send(Query(fmt.Sprintf("SWITCHOVER %q 600", showRows(t, b, "SHOW SHARDS")[0]["name"]))))
	notice, err := console.First("NE")
	Must(t, err)
	Mentions(t, "SWITCHOVER", notice, "are paused")

	b.File("pgbouncer.ini", withDatabases(lineWithoutKey(old.Addr(), next.Addr(), FreeAddr(t))+readWrite+"\nother = "+both, ""))
	Mentions(t, "RELOAD", answerOf(b, "RELOAD"), "database app would leave shard")
	written := begin(t, "a write", func() string { return fmt.Sprint(client.Where(true)) })
	Same(t, "rows on the old primary", rowsAt(t, old), 0)

	Must(t, old.Stop(t.Context(), pgcluster.Fast))
	g.Promote(next)
	Mentions(t, "the write", written(), fmt.Sprint(next.Port))
	answers, err := console.Answers(1)
	Must(t, err)
	Same(t, "SWITCHOVER has succeeded", strings.Contains(fmt.Sprint(answers), "C[SWITCHOVER]"), true)
	Same(t, "RELOAD afterwards", answerOf(b, "RELOAD"), "ok")
	b.File("stderr", "") // The refused reload has logged its error.
}
