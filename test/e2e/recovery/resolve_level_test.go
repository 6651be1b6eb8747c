package recovery

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// These tests check that a resolved commit is as safe as an ordinary success, and need not be safer.

const awaitsStandby = "wait_event = 'SyncRep'"

// A promoted standby shows the commit at once, although no standby of its own has it.
func TestResolveAwaitsStandbysOfSuccessor(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		g := newResolveGroup(t, version, 2)
		successor, other := g.nodes[1], g.nodes[2]
		Must(t, other.Stop(t.Context(), pgcluster.Fast))
		Must(t, successor.Configure(map[string]string{"synchronous_standby_names": "*"}))
		clients := g.strand(basicCommits, dropsCommitAnswer)
		g.replicateTo(successor)
		g.failOver(successor)
		g.Eventually(len(clients), awaitsStandby)
		Must(t, other.Follow(t.Context(), successor))
		Must(t, other.Start(t.Context()))
		g.judge(clients...)
	})
}

// levelCases are the ways in which a transaction can come to commit at a level.
func levelCases(level string) []commitCase {
	set := Says("SET synchronous_commit = "+level, "C[SET] Z[I]")
	setLocal := Says("SET LOCAL synchronous_commit = "+level, "C[SET] Z[T]")
	setConfig := Turn{Script(Run("SELECT set_config($1, '"+level+"', true)", "synchronous_commit"), Sync), "1 2 D[" + level + "] C[SELECT 1] Z[T]"}
	setOff := Says("SET LOCAL synchronous_commit = off", "C[SET] Z[T]")
	return []commitCase{
		{name: "SET " + level, before: Conversation{set}, last: autocommitTurn},
		{name: "SET LOCAL " + level, before: Conversation{BeginTurn, setLocal, markTurn}, last: commitTurn},
		{name: "SET LOCAL " + level + " after the write", before: Conversation{BeginTurn, markTurn, setLocal}, last: commitTurn},
		{name: "set_config " + level + " after the write", before: Conversation{BeginTurn, markTurn, setConfig}, last: commitTurn},
		{name: "escapes and " + level, last: commitTurn,
			before: Conversation{BeginTurn, markTurn, Says(`SET LOCAL U&"sync\0068ronous_commit" = `+level, "C[SET] Z[T]")}},
		{name: "back to " + level, last: commitTurn, before: Conversation{BeginTurn, setLocal, markTurn,
			Says("SAVEPOINT a", "C[SAVEPOINT] Z[T]"), setOff, markTurn, Says("ROLLBACK TO a", "C[ROLLBACK] Z[T]")}},
	}
}

// pg_receivewal, which Barman uses, writes and flushes WAL, and never applies it.
func TestResolveAtTheSessionsLevel(t *testing.T) {
	const insists = `CREATE FUNCTION insists() RETURNS int LANGUAGE plpgsql AS $$BEGIN SET LOCAL synchronous_commit = remote_apply; RETURN 1; END$$`
	inFunction := commitCase{name: "a function sets the level", last: commitTurn,
		before: Conversation{BeginTurn, markTurn, Says("SELECT insists()", "T D[1] C[SELECT 1] Z[T]")}}
	resolveVersions(t, func(t *testing.T, version string) {
		g := newResolveGroup(t, version, 0, "ALTER ROLE "+AnyUser+" SET synchronous_commit = local")
		local := g.strand(append(levelCases("off"), simpleWrite, simpleCommit), dropsCommitAnswer)
		flushed := g.strand(slices.Concat(levelCases("remote_write"), levelCases("on")), dropsCommitAnswer)
		applied := g.strand(levelCases("remote_apply"), dropsCommitAnswer)

		g.AwaitStandby("pg_receivewal")
		g.disconnect(slices.Concat(local, flushed, applied)...)
		g.Eventually(len(flushed)+len(applied), awaitsStandby)
		g.judge(local...)

		startWALReceiver(t, version, g.Node)
		for _, c := range flushed {
			Same(t, c.String(), c.answer(t), c.last.Want)
		}
		g.expectWaiting(applied)

		// Such a function raises the level of every transaction that may have run it, so it comes last.
		g.AwaitStandby("")
		g.SQL(insists)
		applied = g.strand([]commitCase{inFunction}, dropsCommitAnswer)
		g.AwaitStandby("pg_receivewal")
		g.disconnect(applied...)
		g.expectWaiting(applied)
	})
}

// The name of the setting is neither in the statement nor in the function.
func TestResolveAtALevelThatIsComputed(t *testing.T) {
	test := commitCase{last: commitTurn, before: Conversation{BeginTurn, markTurn, Says("SELECT sets(name) FROM wanted", "T D[1] C[SELECT 1] Z[T]")}}
	t.Parallel()
	g := newResolveGroup(t, pgcluster.ForTest(t, "18"), 0, "ALTER ROLE "+AnyUser+" SET synchronous_commit = local",
		"CREATE TABLE wanted AS SELECT 'synchronous_commit'::text AS name", "GRANT ALL ON wanted TO PUBLIC")
	for _, statement := range []string{"PERFORM set_config(name, 'on', true)", "EXECUTE format('SET LOCAL %I = on', name)"} {
		g.AwaitStandby("")
		g.SQL("CREATE OR REPLACE FUNCTION sets(name text) RETURNS int LANGUAGE plpgsql AS $$BEGIN " + statement + "; RETURN 1; END$$")
		clients := g.strand([]commitCase{test}, dropsCommitAnswer)
		g.AwaitStandby("absent")
		g.disconnect(clients...)
		g.expectWaiting(clients)
		g.Eventually(0, awaitsStandby)
	}
}

// expectWaiting checks that these clients, and no others, wait for a standby until they cancel.
func (l *resolveLab) expectWaiting(clients []*committer) {
	l.T.Helper()
	l.Eventually(len(clients), awaitsStandby)
	for _, c := range clients {
		Must(l.T, c.Cancel(l.Pooler.Addr))
		Mentions(l.T, c.String(), c.answer(l.T), "E[08007]")
	}
}

func startWALReceiver(t *testing.T, version string, primary *pgcluster.Node) {
	t.Helper()
	programs, err := pgcluster.Find(version)
	Must(t, err)
	receiver := exec.CommandContext(t.Context(), filepath.Join(programs, "pg_receivewal"), "--synchronous", "--no-loop", "--directory", t.TempDir(),
		"--host", primary.Host, "--port", strconv.Itoa(primary.Port), "--username", pgcluster.Superuser)
	Must(t, receiver.Start())
	t.Cleanup(func() { receiver.Wait() }) // The end of the test's context has killed it.
}
