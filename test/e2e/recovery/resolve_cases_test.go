package recovery

import (
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

const (
	insertMark      = "INSERT INTO marks VALUES ('@')"
	insertParameter = "INSERT INTO marks VALUES ($1) RETURNING mark"
	// insertOrphan violates a deferred constraint.
	insertOrphan = "INSERT INTO marks VALUES ('@', 2)"

	safeToRepeat      = "E[40001] Z[I]"
	safeToRepeatFatal = "E[40001] EOF"
)

var (
	markTurn       = Says(insertMark, "C[INSERT 0 1] Z[T]")
	commitTurn     = Says("COMMIT", "C[COMMIT] Z[I]")
	autocommitTurn = Says(insertMark, "C[INSERT 0 1] Z[I]")
	openWrite      = Conversation{BeginTurn, markTurn}

	simpleCommit = commitCase{name: "COMMIT", before: openWrite, last: commitTurn, refusal: safeToRepeat}
	simpleWrite  = commitCase{name: "INSERT", last: Says(insertMark+" RETURNING mark", "T D[@] C[INSERT 0 1] Z[I]")}
)

// runsExtended is says in the extended protocol. want is what follows BindComplete.
func runsExtended(sql, want string) Turn { return Turn{Script(Run(sql), Sync), "1 2 " + want} }

func runPrepared(name string, params ...string) []pgproto3.FrontendMessage {
	return Script(Bind("", name, params...), Execute("", 0), Sync)
}

func isStillPrepared(name string) Conversation {
	return Conversation{{runPrepared(name, "later"), "2 D[later] C[INSERT 0 1] Z[I]"}}
}

// basicCommits are a transaction block and a single statement in each protocol.
var basicCommits = []commitCase{
	simpleCommit,
	simpleWrite,
	{name: "extended COMMIT", refusal: safeToRepeat,
		before: Conversation{runsExtended("BEGIN", "C[BEGIN] Z[T]"), runsExtended(insertMark, "C[INSERT 0 1] Z[T]")},
		last:   Turn{Script(Parse("", "COMMIT"), Bind("", ""), DescribePortal(""), Execute("", 0), Sync), "1 2 n C[COMMIT] Z[I]"}},
	{name: "named statement with its Parse", after: isStillPrepared("s"),
		last: Turn{Script(Parse("s", insertParameter), runPrepared("s", "@")), "1 2 D[@] C[INSERT 0 1] Z[I]"}},
}

// usualCommits are further ways in which drivers commit.
var usualCommits = []commitCase{
	{name: "unnamed statement with its Parse", after: isStillPrepared(""),
		last: Turn{Script(Run(insertParameter, "@"), Sync), "1 2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "Parse, Flush, Bind", after: isStillPrepared("s"),
		before: Conversation{{Script(Parse("s", insertParameter), DescribeStatement("s"), Flush), "1 t T"}},
		last:   Turn{runPrepared("s", "@"), "2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "BEGIN to COMMIT in one batch", refusal: safeToRepeat,
		last: Turn{Script(Run("BEGIN"), Run(insertMark), Run("COMMIT"), Sync), "1 2 C[BEGIN] 1 2 C[INSERT 0 1] 1 2 C[COMMIT] Z[I]"}},
	{name: "Close before BEGIN", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{{Script(CloseStatement("s"), Query("BEGIN"), Run(insertMark), Sync), "3 C[BEGIN] Z[T] 1 2 C[INSERT 0 1] Z[T]"}}},
	{name: "Close before COMMIT", refusal: safeToRepeat,
		before: Conversation{BeginTurn, markTurn},
		last:   Turn{Script(CloseStatement("s"), ClosePortal("p"), Query("COMMIT")), "3 3 C[COMMIT] Z[I]"}},
	{name: "Close before INSERT", last: Turn{Script(CloseStatement("s"), ClosePortal("p"), Query(insertMark)), "3 3 C[INSERT 0 1] Z[I]"}},
	{name: "defer_begin", defersBegin: true, before: openWrite, last: commitTurn, refusal: safeToRepeat},
	{name: "function", last: Says("SELECT writes('@')", "T D[1] C[SELECT 1] Z[I]")},
	{name: "session mode", database: "session", before: openWrite, last: commitTurn, refusal: safeToRepeatFatal, endsSession: true},
}

// rareAutocommits are writes outside a transaction block.
var rareAutocommits = []commitCase{
	{name: "named statement", after: isStillPrepared("s"),
		before: Conversation{{Script(Parse("s", insertParameter), Sync), "1 Z[I]"}},
		last:   Turn{runPrepared("s", "@"), "2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "unnamed statement", after: isStillPrepared(""),
		before: Conversation{{Script(Parse("", insertParameter), DescribeStatement(""), Sync), "1 t T Z[I]"}},
		last:   Turn{runPrepared("", "@"), "2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "unnamed Parse, Flush, Bind", after: isStillPrepared(""),
		before: Conversation{{Script(Parse("", insertParameter), DescribeStatement(""), Flush), "1 t T"}},
		last:   Turn{runPrepared("", "@"), "2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "a name is used again", after: isStillPrepared("s"),
		before: Conversation{{Script(Parse("s", "SELECT 1"), Sync), "1 Z[I]"}},
		last:   Turn{Script(CloseStatement("s"), Parse("s", insertParameter), runPrepared("s", "@")), "3 1 2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "batch", last: Turn{Script(Run("SELECT 1"), Run(insertMark), Run(insertParameter, "other"), Run("SELECT 2"), Sync),
		"1 2 D[1] C[SELECT 1] 1 2 C[INSERT 0 1] 1 2 D[other] C[INSERT 0 1] 1 2 D[2] C[SELECT 1] Z[I]"}},
	{name: "pipeline", last: Turn{Script(Run(insertParameter, "first"), Sync, runPrepared("", "@"), runPrepared("", "last")),
		"1 2 D[first] C[INSERT 0 1] Z[I] 2 D[@] C[INSERT 0 1] Z[I] 2 D[last] C[INSERT 0 1] Z[I]"}},
	{name: "pipeline of queries", last: Turn{Script(Query("SELECT 1"), Query(insertMark), Query("SELECT 2")),
		"T D[1] C[SELECT 1] Z[I] C[INSERT 0 1] Z[I] T D[2] C[SELECT 1] Z[I]"}},
	{name: "two statements in a query", last: Says(insertMark+"; SELECT 1", "C[INSERT 0 1] T D[1] C[SELECT 1] Z[I]")},
	{name: "WITH", last: runsExtended("WITH i AS ("+insertMark+") SELECT 1", "D[1] C[SELECT 1] Z[I]")},
	{name: "suspended portal", last: Turn{Script(Parse("", insertParameter), Bind("", "", "@"), Execute("", 1), Sync), "1 2 D[@] s Z[I]"}},
	{name: "no row is changed", last: Says("DELETE FROM marks WHERE mark = '@'", "C[DELETE 0] Z[I]"), writesNothing: true},
	{name: "deferred constraint holds", last: Says("INSERT INTO marks VALUES ('@', 1)", "C[INSERT 0 1] Z[I]")},
	{name: "deferred constraint fails", last: runsExtended(insertOrphan, "C[INSERT 0 1] E[23503] Z[I]"), writesNothing: true},
	{name: "statement mode", database: "statement", last: autocommitTurn},
	{name: "settings", last: autocommitTurn,
		before: Conversation{Says("SET work_mem = 77", "C[SET] Z[I]")},
		after:  Conversation{Says("SHOW work_mem", "T D[77kB] C[SHOW] Z[I]")}},
	{name: "Flush before the Sync", refusal: safeToRepeat,
		before: Conversation{{Script(Run(insertMark), Flush), "1 2 C[INSERT 0 1]"}},
		last:   Turn{Script(Sync), "Z[I]"}},
	{name: "notice", last: Says(insertMark+" RETURNING talks()", "N[hello] T D[1] C[INSERT 0 1] Z[I]"), refusal: safeToRepeat},
	{name: "many rows", refusal: safeToRepeat, last: Says("WITH i AS ("+insertMark+") SELECT 1 FROM generate_series(1, 7000)",
		"T "+strings.Repeat("D[1] ", 7000)+"C[SELECT 7000] Z[I]")},
	{name: "long row", refusal: safeToRepeat, last: runsExtended(insertMark+" RETURNING repeat('x', 90000)",
		"D["+DigestOfLong([]byte(strings.Repeat("x", 90000)))+"] C[INSERT 0 1] Z[I]")},
	{name: "long parameter", refusal: safeToRepeat,
		last: Turn{Script(Run("INSERT INTO marks VALUES (rtrim($1))", "@"+strings.Repeat(" ", 90000)), Sync), "1 2 C[INSERT 0 1] Z[I]"}},
	{name: "INSERT in session mode", database: "session", last: autocommitTurn, refusal: safeToRepeatFatal, endsSession: true},
	{name: "named statement in session mode", database: "session", refusal: safeToRepeatFatal, endsSession: true,
		before: Conversation{{Script(Parse("s", insertParameter), Sync), "1 Z[I]"}},
		last:   Turn{runPrepared("s", "@"), "2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "pinned", last: autocommitTurn, refusal: safeToRepeatFatal, endsSession: true,
		before: Conversation{Says("SELECT pg_advisory_lock_shared(7)", "T D[] C[SELECT 1] Z[I]")}},
}

// rareBlocks are transaction blocks.
var rareBlocks = []commitCase{
	{name: "named COMMIT", before: openWrite, refusal: safeToRepeat,
		last:  Turn{Script(Parse("c", "COMMIT"), runPrepared("c")), "1 2 C[COMMIT] Z[I]"},
		after: Conversation{BeginTurn, {runPrepared("c"), "2 C[COMMIT] Z[I]"}}},
	{name: "COMMIT that was prepared earlier", refusal: safeToRepeat,
		before: Conversation{{Script(Parse("c", "COMMIT"), Sync), "1 Z[I]"}, BeginTurn, markTurn},
		last:   Turn{runPrepared("c"), "2 C[COMMIT] Z[I]"}},
	{name: "COMMIT with a Flush", before: openWrite, last: Turn{Script(Run("COMMIT"), Flush), "1 2 C[COMMIT]"}, refusal: "E[40001]"},
	{name: "a read follows the COMMIT in its batch", before: openWrite, refusal: safeToRepeat,
		last: Turn{Script(Run("COMMIT"), Run("SELECT 1"), Sync), "1 2 C[COMMIT] 1 2 D[1] C[SELECT 1] Z[I]"}},
	{name: "a write follows a COMMIT in its batch", refusal: "C[COMMIT] 1 2 " + safeToRepeat,
		last: Turn{Script(Run("BEGIN"), Run("SELECT writes('other')"), Run("COMMIT"), Run(insertMark), Sync),
			"1 2 C[BEGIN] 1 2 D[1] C[SELECT 1] 1 2 C[COMMIT] 1 2 C[INSERT 0 1] Z[I]"}},
	{name: "unusual settings", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{Says("SET client_encoding = SJIS", "C[SET] Z[I]"), Says("SET standard_conforming_strings = "+ConformingOff(), "C[SET] Z[I]"),
			Says("SET extra_float_digits = -15", "C[SET] Z[I]"), Says("SET synchronous_commit = local", "C[SET] Z[I]"),
			Says("SET default_transaction_isolation = serializable", "C[SET] Z[I]"), BeginTurn, markTurn}},
	{name: "pipelined transaction", refusal: safeToRepeat + " T D[1] C[SELECT 1] Z[I]",
		last: Turn{Script(Query("BEGIN"), Query(insertMark), Query("COMMIT"), Query("SELECT 1")),
			"C[BEGIN] Z[T] C[INSERT 0 1] Z[T] C[COMMIT] Z[I] T D[1] C[SELECT 1] Z[I]"}},
	{name: "defer_begin and a batch", defersBegin: true, before: Conversation{BeginTurn}, refusal: safeToRepeat,
		last: Turn{Script(Run(insertMark), Run("COMMIT"), Sync), "1 2 C[INSERT 0 1] 1 2 C[COMMIT] Z[I]"}},
	{name: "BEGIN and a write in one query", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{Says("BEGIN; "+insertMark, "C[BEGIN] C[INSERT 0 1] Z[T]")}},
	{name: "savepoints", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{BeginTurn, Says("SAVEPOINT a", "C[SAVEPOINT] Z[T]"), markTurn, Says("SELECT 1/0", "E[22012] Z[E]"),
			Says("ROLLBACK TO a", "C[ROLLBACK] Z[T]"), markTurn, Says("RELEASE a", "C[RELEASE] Z[T]")}},
	{name: "SET LOCAL", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{BeginTurn, Says("SET LOCAL work_mem = 77", "C[SET] Z[T]"), markTurn}},
	{name: "local set_config", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{BeginTurn, Says("SELECT set_config('app.tenant', '1', true)", "T D[1] C[SELECT 1] Z[T]"), markTurn}},
	{name: "function in a transaction", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{BeginTurn, Says("SELECT writes('@')", "T D[1] C[SELECT 1] Z[T]")}},
	{name: "function and then a read", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{BeginTurn, Says("SELECT writes('@')", "T D[1] C[SELECT 1] Z[T]"), Says("SELECT 1", "T D[1] C[SELECT 1] Z[T]")}},
	{name: "the first write changes nothing", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{BeginTurn, Says("DELETE FROM marks WHERE false", "C[DELETE 0] Z[T]"), markTurn}},
	{name: "COPY in a transaction", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{BeginTurn, Says("COPY marks (mark) FROM STDIN", "G"), {Script(CopyData("other\n"), CopyDone), "C[COPY 1] Z[T]"}, markTurn}},
}

// doubtfulCommits write or commit where their text does not show it, or do not commit where it seems so.
var doubtfulCommits = mayStayUnknown([]commitCase{
	{name: "CALL that commits", last: Says("CALL commits_itself('@')", "C[CALL] Z[I]")},
	{name: "extended CALL that commits", last: runsExtended("CALL commits_itself('@')", "C[CALL] Z[I]")},
	{name: "DO that commits", last: runsExtended("DO $$begin "+insertMark+"; commit; end$$", "C[DO] Z[I]")},
	{name: "BEGIN to COMMIT in one query", last: Says("BEGIN; "+insertMark+"; COMMIT", "C[BEGIN] C[INSERT 0 1] C[COMMIT] Z[I]")},
	{name: "COMMIT AND CHAIN", before: openWrite, last: Says("COMMIT AND CHAIN", "C[COMMIT] Z[T]"), refusal: safeToRepeat},
	{name: "stable function that writes", last: Says("SELECT seems_stable('@')", "T D[1] C[SELECT 1] Z[I]")},
	{name: "stable function after an empty write", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{BeginTurn, Says("DELETE FROM marks WHERE false", "C[DELETE 0] Z[T]"), Says("SELECT seems_stable('@')", "T D[1] C[SELECT 1] Z[T]")}},
	{name: "cursor that writes during the commit", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{BeginTurn, Says("DECLARE c CURSOR WITH HOLD FOR SELECT writes('@')", "C[DECLARE CURSOR] Z[T]")}},
	{name: "view that writes under the transaction's search_path", database: "session", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{BeginTurn, Says("SET LOCAL search_path = tenant, public", "C[SET] Z[T]"), Says("SET LOCAL app.mark = '@'", "C[SET] Z[T]"),
			Says("TABLE ambiguous", "T D[1] C[SELECT 1] Z[T]")}},
	{name: "view that writes under the session's search_path", database: "session", last: commitTurn, refusal: safeToRepeat,
		before: Conversation{Says("SET search_path = tenant, public", "C[SET] Z[I]"), BeginTurn, Says("SET LOCAL app.mark = '@'", "C[SET] Z[T]"),
			Says("TABLE ambiguous", "T D[1] C[SELECT 1] Z[T]")}},
	{name: "long text", last: Says(insertMark+strings.Repeat(" ", 90000), "C[INSERT 0 1] Z[I]")},
	{name: "COMMIT of a failed transaction", last: Says("COMMIT", "C[ROLLBACK] Z[I]"), refusal: safeToRepeat, writesNothing: true,
		before: Conversation{BeginTurn, markTurn, Says("SELECT 1/0", "E[22012] Z[E]")}},
})

func mayStayUnknown(cases []commitCase) []commitCase {
	cases = slices.Clone(cases)
	for i := range cases {
		cases[i].mayStayUnknown = true
	}
	return cases
}

func commitCases() []commitCase {
	return slices.Concat(basicCommits, usualCommits, rareAutocommits, rareBlocks, doubtfulCommits)
}
