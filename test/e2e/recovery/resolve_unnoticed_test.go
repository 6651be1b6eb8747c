package recovery

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// In these tests nothing is lost, and a client must not notice resolve_commits.

// unnoticedSchema has a table whose deferred trigger sends a notice.
const unnoticedSchema = `ALTER TABLE marks OWNER TO ` + AnyUser + `; CREATE TABLE talking (n int);
CREATE FUNCTION talk() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM talks(); RETURN NULL; END$$;
CREATE CONSTRAINT TRIGGER talk AFTER INSERT ON talking INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION talk()`

// unnoticedScripts leave the session and the schema as they find them.
var unnoticedScripts = [][]string{
	{insertMark + " RETURNING mark, current_query()", "SELECT writes('a')", ""},
	{"INSERT INTO known VALUES (1)"},
	{"INSERT INTO nowhere VALUES (1)", "INSERT INTO"},
	{insertOrphan + " RETURNING mark"},
	{"INSERT INTO talking VALUES (talks()) RETURNING n"},
	{"BEGIN", "INSERT INTO talking VALUES (1)", insertOrphan, "COMMIT"},
	{"BEGIN", "SAVEPOINT a", "INSERT INTO known VALUES (1)", insertMark, "ROLLBACK TO a", insertMark, "COMMIT"},
	{"BEGIN", insertMark, "SELECT 1/0", "COMMIT"},
	{"BEGIN READ ONLY", insertMark, "COMMIT"},
	{"BEGIN", insertMark, "COMMIT AND CHAIN", insertMark, "ROLLBACK", insertMark, "COMMIT"},
	{"BEGIN", "LOCK marks", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", insertMark, "END"},
	{"LOCK marks", "SAVEPOINT a", "SET LOCAL work_mem = 77", "DECLARE c CURSOR FOR SELECT writes('a')"},
	{insertMark + "; SAVEPOINT a", insertMark + "; COMMIT; SELECT 1/0", insertMark + "; VACUUM marks"},
	{"VACUUM marks", insertMark, "VACUUM marks"},
	{"CALL commits_itself('a')", "DO $$BEGIN " + insertMark + "; COMMIT; END$$"},
	{"COPY (" + insertMark + " RETURNING mark) TO STDOUT", insertMark},
	{"COPY marks (mark) FROM STDIN", "BEGIN", "COPY marks (mark) FROM STDIN", "COMMIT"},
	{insertMark + " RETURNING repeat('x', 200000)", "INSERT INTO known VALUES (repeat('x', 200000)::int)"},
	{"CREATE INDEX CONCURRENTLY i ON marks (n)", "DROP INDEX i"},
}

// requestsOf returns the writes in which a client sends statements, in one of several styles.
func requestsOf(statements []string, style string) (writes [][]pgproto3.FrontendMessage) {
	for _, sql := range statements {
		messages := Run(sql)
		if strings.HasPrefix(style, "simple") {
			messages = Script(Query(sql))
		}
		if strings.HasSuffix(sql, "STDIN") {
			messages = append(messages, CopyData("a\n"), CopyDone)
		}
		if strings.HasPrefix(style, "extended") {
			messages = append(messages, Sync)
		}
		writes = append(writes, messages)
	}
	if style != "simple" && style != "extended" {
		return [][]pgproto3.FrontendMessage{append(slices.Concat(writes...), Sync)}
	}
	return writes
}

// transcript returns all answers, followed by the number of rows that were committed.
func transcript(c *Raw, t testing.TB, writes [][]pgproto3.FrontendMessage) string {
	t.Helper()
	var all []string
	for _, messages := range append(writes, Script(Query("ROLLBACK"), Query("DELETE FROM marks"))) {
		owed := 0
		for _, m := range messages {
			switch m.(type) {
			case *pgproto3.Query, *pgproto3.Sync:
				owed++
			}
		}
		got, err := c.Exchange(owed, messages...)
		Must(t, err, all)
		all = append(all, got)
	}
	return strings.Join(all, " ")
}

func TestResolveChangesNoAnswer(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version, unnoticedSchema)
		direct := MustLogin(t, l.Direct())
		deferring := StartPooler(t, Settings{Host: l.Node.Addr(), DBName: l.DB, Lines: []string{"resolve_commits = true", DeferBegin}})
		clients := map[string]*Raw{
			"transaction mode": MustLogin(t, l.Transaction()),
			"session mode":     MustLogin(t, l.Session()),
			"defer_begin":      MustLogin(t, Place{Addr: deferring.Addr, Database: "transaction"}),
		}
		for _, statements := range unnoticedScripts {
			for _, style := range []string{"simple", "extended", "simple pipeline", "extended pipeline", "batch"} {
				writes := requestsOf(statements, style)
				want := transcript(direct, t, writes)
				for name, c := range clients {
					Check(t, fmt.Sprintf("%s, %s: %q", name, style, statements), transcript(c, t, writes), nil, want)
				}
			}
		}

		// LOCK takes no snapshot, so the transaction sees what is committed before its first query.
		for _, c := range clients {
			c.Does(t, "DELETE FROM marks", "BEGIN ISOLATION LEVEL REPEATABLE READ", "LOCK talking")
			direct.Does(t, insertMark)
			c.Asks(t, "SELECT count(*) FROM marks", "1")
			c.Does(t, "COMMIT")
		}
	})
}

// libpq sends a Sync before it knows that the statement is a COPY, and the server ignores that one.
func TestResolveCopyAndCancel(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		l.Hold()
		const waits = insertMark + " RETURNING pg_advisory_xact_lock_shared(1)"
		beginCopy := runsExtended("COPY marks (mark) FROM STDIN", "G")
		endCopy := Script(CopyData("a\n"), CopyDone, Sync)
		for _, at := range []Place{l.Direct(), l.Transaction(), l.Session()} {
			c := MustLogin(t, at)
			Must(t, c.Hold(Conversation{beginCopy, {endCopy, "C[COPY 1] Z[I]"}, BeginTurn, beginCopy, {endCopy, "C[COPY 1] Z[T]"}, commitTurn}), at.Name)
			for _, cancelled := range []Turn{Says(waits, "E[57014] Z[I]"), runsExtended(waits, "E[57014] Z[I]")} {
				Must(t, c.Send(cancelled.Send...))
				l.Eventually(1, "wait_event = 'advisory'")
				Must(t, c.Cancel(at.Addr))
				Must(t, c.Expect(cancelled.Want), at.Name)
			}
			c.Says(t, "C[DELETE 2] Z[I]", Query("DELETE FROM marks"))
		}
	})
}

func TestResolveWriteBeforeTerminate(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		direct := MustLogin(t, l.Direct())
		for _, at := range []Place{l.Transaction(), l.Session()} {
			for _, statements := range [][]string{{insertMark}, {"SELECT writes('other')", insertMark}, {"BEGIN", insertMark, "COMMIT"}} {
				for _, style := range []string{"simple", "extended", "batch"} {
					mark := fmt.Sprint(at.Name, " ", style, " ", len(statements))
					c := MustLogin(t, at)
					messages := slices.Concat(requestsOf(statements, style)...)
					Must(t, c.Send(Script(withMark(messages, mark), &pgproto3.Terminate{})...))
					c.Fin()
					Await(t, mark+" is committed", func() bool {
						count, err := direct.Query("SELECT count(*) FROM marks WHERE mark = '" + mark + "'")
						return err == nil && count == "1"
					})
				}
			}
		}
	})
}

func TestResolveAddsNothingToReads(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		l.Set("default_pool_size = 1", `session_isolation = "catalog"`) // The guard would add messages of its own.
		for i, at := range []Place{l.Transaction(), l.Session()} {
			mark := fmt.Sprintf("<%d>", i)
			c := MustLogin(t, at)
			c.Does(t, "BEGIN", "SELECT '"+mark+"'")
			l.relay.takeSentTypes(mark)
			const read = "SELECT count(*), lower('A') FROM known"
			c.Does(t, read, "SAVEPOINT a", "SHOW work_mem", "COMMIT", read)
			Must(t, c.Hold(Conversation{runsExtended(read, "D[1|a] C[SELECT 1] Z[I]"), runsExtended("BEGIN", "C[BEGIN] Z[T]"),
				runsExtended(read, "D[1|a] C[SELECT 1] Z[T]"), runsExtended("COMMIT", "C[COMMIT] Z[I]")}))
			Same(t, "messages in "+at.Name+" mode", l.relay.takeSentTypes(mark), "QQQQQ"+strings.Repeat("PBES", 4))
		}
	})
}

// Without these functions an outcome may stay unknown, but writes must work.
func TestResolveWithRevokedFunctions(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		for _, function := range []string{"txid_current_if_assigned", "pg_current_wal_insert_lsn", "txid_status"} {
			t.Run(function, func(t *testing.T) {
				l := newResolveLab(t, version, "REVOKE ALL ON FUNCTION "+function+" FROM PUBLIC")
				Must(t, MustLogin(t, l.Transaction()).Hold(Conversation{autocommitTurn, BeginTurn, markTurn, commitTurn}))
				clients := l.strand(mayStayUnknown(basicCommits), dropsWriteAnswer, dropsCommit, dropsCommitAnswer)
				l.disconnect(clients...)
				l.judge(clients...)
			})
		}
	})
}

// A busy connection keeps the receipt's query prepared. No way of deallocating it may fail a write.
func TestResolveWithPreparedReceipt(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version, "CREATE FUNCTION forgets() RETURNS text LANGUAGE plpgsql AS $$BEGIN DEALLOCATE ALL; RETURN 'x'; END$$")
		l.Set("default_pool_size = 1")
		c := MustLogin(t, l.Transaction())
		const write = "INSERT INTO marks VALUES ('x')"
		writes := Conversation{Says(write, "C[INSERT 0 1] Z[I]"), runsExtended(write, "C[INSERT 0 1] Z[I]")}
		awaitPreparation := func() {
			Await(t, "the receipt is prepared", func() bool {
				Must(t, c.Hold(slices.Repeat(writes, 55)))
				count, err := c.Query("SELECT count(*) FROM pg_prepared_statements WHERE name LIKE '%receipt'")
				Must(t, err)
				return count == "1"
			})
		}
		for _, sql := range []string{"INSERT INTO marks VALUES (forgets())", "DEALLOCATE ALL", "DO $$BEGIN EXECUTE 'DEALLOCATE' || ' ALL'; END$$"} {
			awaitPreparation()
			c.Does(t, sql)
			Must(t, c.Hold(writes), sql)
		}
		for _, test := range basicCommits {
			awaitPreparation()
			clients := l.strand([]commitCase{test}, dropsCommitAnswer)
			l.disconnect(clients...)
			l.judge(clients...)
		}
	})
}
