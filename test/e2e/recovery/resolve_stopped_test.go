package recovery

import (
	"strings"
	"syscall"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// In these tests an administrator stops a write, which waits for Lab.Hold. A second run would find the lock released.

const (
	heldMarksSchema = `CREATE FUNCTION waits() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; END$$;
		CREATE TRIGGER waits AFTER INSERT ON marks FOR EACH ROW WHEN (NEW.n IS NULL) EXECUTE FUNCTION waits();
		CREATE CONSTRAINT TRIGGER waits_at_commit AFTER INSERT ON marks INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION waits()`
	insertHeldAtCommit = "INSERT INTO marks VALUES ('@', 1)"
	isHeld             = "wait_event = 'advisory'"
)

var stoppedWrites = []commitCase{
	simpleWrite,
	{name: "extended", last: runsExtended(insertMark, "")},
	{name: "without a Sync", last: Turn{Send: Script(Run(insertMark), Flush)}},
	{name: "pipeline", last: Turn{Send: Script(Run("SELECT 1"), Sync, Run(insertMark), Sync, Run("SELECT 2"), Sync)}},
	{name: "two statements", last: Says("SELECT 1;"+insertMark, "")},
	{name: "function", last: Says("SELECT writes('@')", "")},
	{name: "deferred trigger", last: Says(insertHeldAtCommit, "")},
	{name: "first in a transaction", before: Conversation{BeginTurn}, last: markTurn},
	{name: "defer_begin", defersBegin: true, before: Conversation{BeginTurn}, last: markTurn},
	{name: "statement mode", database: "statement", last: autocommitTurn},
	{name: "session mode", database: "session", last: autocommitTurn},
}

// holdWrites returns clients whose last turns wait on the server, and the function that would let them go on.
func (l *resolveLab) holdWrites(point dropPoint, cases ...commitCase) (clients []*committer, release func()) {
	l.T.Helper()
	release = l.Hold()
	for _, test := range cases {
		c := l.prepare(test, point)
		Must(l.T, c.Send(withMark(c.last.Send, c.mark)...), c)
		clients = append(clients, c)
	}
	l.Eventually(len(clients), isHeld)
	return clients, release
}

// terminateHeld returns when the processes that wait, and those that meet a further condition, are gone.
func (l *resolveLab) terminateHeld(others string) {
	l.T.Helper()
	pids := l.Value("SELECT string_agg(pid::text, ',') FROM pg_stat_activity WHERE datname = current_database() AND (" + isHeld + " OR " + others + ")")
	l.SQL("SELECT pg_terminate_backend(unnest(ARRAY[" + pids + "]))")
	l.Eventually(0, "pid IN ("+pids+")")
}

// expectStopped sends nothing. Fencepost may not have noticed the loss yet, and a further message could then ask for a commit.
func (l *resolveLab) expectStopped(clients []*committer) {
	l.T.Helper()
	for _, c := range clients {
		got, err := c.First("E")
		if err != nil || !strings.HasSuffix(got, "E[57P01]") {
			l.T.Fatalf("%s: %s (%v), want 57P01", c, got, err)
		}
		c.Terminate()
	}
	Same(l.T, "rows", l.Value("SELECT count(*)::text FROM marks"), "0")
}

func TestTerminatedWriteIsNotRepeated(t *testing.T) {
	commit := commitCase{name: "COMMIT", before: Conversation{BeginTurn, Says(insertHeldAtCommit, "C[INSERT 0 1] Z[T]")}, last: commitTurn}
	resolveVersions(t, func(t *testing.T, version string) {
		g := newResolveGroup(t, version, 0, heldMarksSchema)
		const allOfFencepost = "backend_type = 'client backend' AND (usename <> 'postgres' OR application_name LIKE 'fencepost%')"
		for _, others := range []string{"false", allOfFencepost} {
			clients, release := g.holdWrites("", append([]commitCase{commit}, stoppedWrites...)...)
			g.terminateHeld(others)
			release()
			g.expectStopped(clients)
		}

		// The server's error does not arrive.
		clients, release := g.holdWrites(dropsWriteAnswer, stoppedWrites[:3]...)
		g.terminateHeld("false")
		release()
		g.expectStopped(clients)
	})
}

// A Query commits the batch before it without a receipt, so nobody can tell whether the write was stopped in time.
func TestTerminatedWriteBeforeAQuery(t *testing.T) {
	t.Parallel()
	l := newResolveLab(t, "18", heldMarksSchema)
	batch := Turn{Send: Script(Run(insertMark), Flush, Query("SELECT 1"))}
	// The first statement sets the connection up. The Query would otherwise wait in Fencepost for that.
	clients, release := l.holdWrites("", commitCase{database: "session", before: Conversation{Says("SELECT", "T D[] C[SELECT 1] Z[I]")}, last: batch})
	l.terminateHeld("false")
	release()
	Must(t, clients[0].Expect("E[08007]"))
	Same(t, "rows", l.Value("SELECT count(*)::text FROM marks"), "0")
}

func TestKilledWriteIsNotRepeated(t *testing.T) {
	t.Parallel()
	g := newResolveGroup(t, "18", 0, heldMarksSchema)
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		clients, release := g.holdWrites("", simpleWrite)
		pid := Atoi(t, g.Value("SELECT pid::text FROM pg_stat_activity WHERE "+isHeld))
		Must(t, syscall.Kill(pid, signal))
		Await(t, "the process has ended", func() bool { return syscall.Kill(pid, 0) != nil })
		release()
		g.expectStopped(clients)
	}
}

// A shutdown sends the same error as pg_terminate_backend().
func TestWriteIsRepeatedAfterAShutdown(t *testing.T) {
	t.Parallel()
	g := newResolveGroup(t, "18", 1, heldMarksSchema)
	clients, _ := g.holdWrites("", simpleWrite)
	Must(t, g.Node.Stop(t.Context(), pgcluster.Fast))
	g.Node = g.nodes[1]
	Must(t, g.Node.Promote(t.Context()))
	g.judge(clients...)
}

func TestResolveRepeatsATerminatedRead(t *testing.T) {
	t.Parallel()
	l := newResolveLab(t, "18")
	blocker, c := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction())
	blocker.Does(t, "BEGIN", "LOCK known")
	Must(t, c.Send(Query("SELECT n FROM known")))
	l.Eventually(1, "wait_event = 'relation'")
	l.terminateHeld("wait_event = 'relation'")
	blocker.Does(t, "COMMIT")
	Must(t, c.Expect("T D[1] C[SELECT 1] Z[I]"))
}
