package cancel

import (
	"testing"

	"fencepost/internal/wire"
	. "fencepost/test/e2e"
)

// killHolders runs KILL_CLIENT for every client that has a server connection.
func killHolders(l *Lab) {
	l.T.Helper()
	for _, holder := range l.Rows("SHOW HOLDERS") {
		l.Command("KILL_CLIENT " + holder["client_id"])
	}
}

// The status page offers KILL_CLIENT against a runaway write, so that write must not run on and commit.
func TestKillClientStopsAWrite(t *testing.T) {
	t.Parallel()
	const write = "INSERT INTO written SELECT 'killed', pg_backend_pid() FROM pg_sleep(600)"
	g := NewGroup(t, Front{Standbys: 1, Lines: []string{"cancel_on_disconnect = false", `query_timeout = "1h"`}})
	g.AwaitStandby("*")
	talks := []Conversation{
		{Says(write, "")},
		{{Script(Run(write), Sync), ""}},
		{Says("BEGIN; "+write+"; COMMIT", "")},
		{Says("SELECT setseed(0); "+write, "")}, // This connection is closed instead of reset.
	}
	places := []Place{g.Transaction(), g.Session()}
	for _, at := range places {
		for _, talk := range talks {
			Must(t, MustLogin(t, at).Hold(talk))
		}
	}
	g.Eventually(len(places)*len(talks), "wait_event = 'PgSleep'")
	killHolders(g.Lab)
	g.Eventually(0, "wait_event = 'PgSleep'")
	Same(t, "rows of killed clients", g.Value("SELECT count(*)::text FROM written"), "0")
}

// A frozen standby still looks connected. KILL_CLIENT must not end the wait for it.
func TestKillClientSparesAWaitingCommit(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	g.SQL("CREATE TABLE said (n int)", "GRANT ALL ON said TO PUBLIC")
	g.AwaitStandby("*")
	Must(t, g.Nodes[1].Freeze())
	clients := committers(g.Lab)
	g.Eventually(len(clients), "wait_event = 'SyncRep'")
	killHolders(g.Lab)
	goOnWaiting(g.Lab, len(clients))
	Must(t, g.Nodes[1].Thaw())
}

// SHOW HOLDERS has a 0 for a prepared transaction, which an operator may take for a client's number.
func TestKillClientZeroEndsNobody(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	bystander := MustLogin(t, l.Transaction())
	refusal, err := Refused(l.Console(), "KILL_CLIENT 0")
	Should(t, err)
	bystander.Asks(t, "SELECT 1", "1")
	Same(t, "the refusal", Field(refusal, wire.FieldMessage), "client not found")
}
