package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// In these tests nothing is lost, and a client must not notice resolve_commits.

// unnoticedSchema has a table whose deferred trigger sends a notice.
const unnoticedSchema = `ALTER TABLE marks OWNER TO ` + anyUser + `; CREATE TABLE talking (n int);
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
		messages := run(sql)
		if strings.HasPrefix(style, "simple") {
			messages = script(query(sql))
		}
		if strings.HasSuffix(sql, "STDIN") {
			messages = append(messages, copyData("a\n"), copyDone)
		}
		if strings.HasPrefix(style, "extended") {
			messages = append(messages, sync_)
		}
		writes = append(writes, messages)
	}
	if style != "simple" && style != "extended" {
		return [][]pgproto3.FrontendMessage{append(slices.Concat(writes...), sync_)}
	}
	return writes
}

// transcript returns all answers, followed by the number of rows that were committed.
func (c *raw) transcript(t testing.TB, writes [][]pgproto3.FrontendMessage) string {
	t.Helper()
	var all []string
	for _, messages := range append(writes, script(query("ROLLBACK"), query("DELETE FROM marks"))) {
		owed := 0
		for _, m := range messages {
			switch m.(type) {
			case *pgproto3.Query, *pgproto3.Sync:
				owed++
			}
		}
		got, err := c.exchange(owed, messages...)
		must(t, err, all)
		all = append(all, got)
	}
	return strings.Join(all, " ")
}

func TestResolveChangesNoAnswer(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version, unnoticedSchema)
		direct := mustLogin(t, l.direct())
		deferring := startPooler(t, settings{host: l.node.Addr(), dbname: l.db, lines: []string{"resolve_commits = true", deferBegin}})
		clients := map[string]*raw{
			"transaction mode": mustLogin(t, l.transaction()),
			"session mode":     mustLogin(t, l.session()),
			"defer_begin":      mustLogin(t, place{addr: deferring.addr, database: "transaction"}),
		}
		for _, statements := range unnoticedScripts {
			for _, style := range []string{"simple", "extended", "simple pipeline", "extended pipeline", "batch"} {
				writes := requestsOf(statements, style)
				want := direct.transcript(t, writes)
				for name, c := range clients {
					check(t, fmt.Sprintf("%s, %s: %q", name, style, statements), c.transcript(t, writes), nil, want)
				}
			}
		}

		// LOCK takes no snapshot, so the transaction sees what is committed before its first query.
		for _, c := range clients {
			c.does(t, "DELETE FROM marks", "BEGIN ISOLATION LEVEL REPEATABLE READ", "LOCK talking")
			direct.does(t, insertMark)
			c.asks(t, "SELECT count(*) FROM marks", "1")
			c.does(t, "COMMIT")
		}
	})
}

// libpq sends a Sync before it knows that the statement is a COPY, and the server ignores that one.
func TestResolveCopyAndCancel(t *testing.T) {
	longResolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		l.hold()
		const waits = insertMark + " RETURNING pg_advisory_xact_lock_shared(1)"
		beginCopy := runsExtended("COPY marks (mark) FROM STDIN", "G")
		endCopy := script(copyData("a\n"), copyDone, sync_)
		for _, at := range []place{l.direct(), l.transaction(), l.session()} {
			c := mustLogin(t, at)
			must(t, c.hold(conversation{beginCopy, {endCopy, "C[COPY 1] Z[I]"}, beginTurn, beginCopy, {endCopy, "C[COPY 1] Z[T]"}, commitTurn}), at.name)
			for _, cancelled := range []turn{says(waits, "E[57014] Z[I]"), runsExtended(waits, "E[57014] Z[I]")} {
				must(t, c.send(cancelled.send...))
				l.eventually(1, "wait_event = 'advisory'")
				must(t, c.cancel(at.addr))
				must(t, c.expect(cancelled.want), at.name)
			}
			c.says(t, "C[DELETE 2] Z[I]", query("DELETE FROM marks"))
		}
	})
}

func TestResolveWriteBeforeTerminate(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		direct := mustLogin(t, l.direct())
		for _, at := range []place{l.transaction(), l.session()} {
			for _, statements := range [][]string{{insertMark}, {"SELECT writes('other')", insertMark}, {"BEGIN", insertMark, "COMMIT"}} {
				for _, style := range []string{"simple", "extended", "batch"} {
					mark := fmt.Sprint(at.name, " ", style, " ", len(statements))
					c := mustLogin(t, at)
					messages := slices.Concat(requestsOf(statements, style)...)
					must(t, c.send(script(withMark(messages, mark), &pgproto3.Terminate{})...))
					c.fin()
					await(t, mark+" is committed", func() bool {
						count, err := direct.query("SELECT count(*) FROM marks WHERE mark = '" + mark + "'")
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
		l.set("default_pool_size = 1")
		for i, at := range []place{l.transaction(), l.session()} {
			mark := fmt.Sprintf("<%d>", i)
			c := mustLogin(t, at)
			c.does(t, "BEGIN", "SELECT '"+mark+"'")
			l.relay.takeSentTypes(mark)
			const read = "SELECT count(*), lower('A') FROM known"
			c.does(t, read, "SAVEPOINT a", "SHOW work_mem", "COMMIT", read)
			must(t, c.hold(conversation{runsExtended(read, "D[1|a] C[SELECT 1] Z[I]"), runsExtended("BEGIN", "C[BEGIN] Z[T]"),
				runsExtended(read, "D[1|a] C[SELECT 1] Z[T]"), runsExtended("COMMIT", "C[COMMIT] Z[I]")}))
			same(t, "messages in "+at.name+" mode", l.relay.takeSentTypes(mark), "QQQQQ"+strings.Repeat("PBES", 4))
		}
	})
}

// Without these functions an outcome may stay unknown, but writes must work.
func TestResolveWithRevokedFunctions(t *testing.T) {
	longResolveVersions(t, func(t *testing.T, version string) {
		for _, function := range []string{"txid_current_if_assigned", "pg_current_wal_insert_lsn", "txid_status"} {
			t.Run(function, func(t *testing.T) {
				l := newResolveLab(t, version, "REVOKE ALL ON FUNCTION "+function+" FROM PUBLIC")
				must(t, mustLogin(t, l.transaction()).hold(conversation{autocommitTurn, beginTurn, markTurn, commitTurn}))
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
		l.set("default_pool_size = 1")
		c := mustLogin(t, l.transaction())
		const write = "INSERT INTO marks VALUES ('x')"
		writes := conversation{says(write, "C[INSERT 0 1] Z[I]"), runsExtended(write, "C[INSERT 0 1] Z[I]")}
		awaitPreparation := func() {
			await(t, "the receipt is prepared", func() bool {
				must(t, c.hold(slices.Repeat(writes, 55)))
				count, err := c.query("SELECT count(*) FROM pg_prepared_statements WHERE name LIKE '%receipt'")
				must(t, err)
				return count == "1"
			})
		}
		for _, sql := range []string{"INSERT INTO marks VALUES (forgets())", "DEALLOCATE ALL", "DO $$BEGIN EXECUTE 'DEALLOCATE' || ' ALL'; END$$"} {
			awaitPreparation()
			c.does(t, sql)
			must(t, c.hold(writes), sql)
			if testing.Short() {
				return
			}
		}
		for _, test := range basicCommits {
			awaitPreparation()
			clients := l.strand([]commitCase{test}, dropsCommitAnswer)
			l.disconnect(clients...)
			l.judge(clients...)
		}
	})
}
