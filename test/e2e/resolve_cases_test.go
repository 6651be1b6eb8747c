package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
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
	markTurn       = says(insertMark, "C[INSERT 0 1] Z[T]")
	commitTurn     = says("COMMIT", "C[COMMIT] Z[I]")
	autocommitTurn = says(insertMark, "C[INSERT 0 1] Z[I]")
	openWrite      = conversation{beginTurn, markTurn}

	simpleCommit = commitCase{name: "COMMIT", before: openWrite, last: commitTurn, refusal: safeToRepeat}
	simpleWrite  = commitCase{name: "INSERT", last: says(insertMark+" RETURNING mark", "T D[@] C[INSERT 0 1] Z[I]")}
)

// runsExtended is says in the extended protocol. want is what follows BindComplete.
func runsExtended(sql, want string) turn { return turn{script(run(sql), sync_), "1 2 " + want} }

func runPrepared(name string, params ...string) []pgproto3.FrontendMessage {
	return script(bind("", name, params...), execute("", 0), sync_)
}

func isStillPrepared(name string) conversation {
	return conversation{{runPrepared(name, "later"), "2 D[later] C[INSERT 0 1] Z[I]"}}
}

// basicCommits are a transaction block and a single statement in each protocol.
var basicCommits = []commitCase{
	simpleCommit,
	simpleWrite,
	{name: "extended COMMIT", refusal: safeToRepeat,
		before: conversation{runsExtended("BEGIN", "C[BEGIN] Z[T]"), runsExtended(insertMark, "C[INSERT 0 1] Z[T]")},
		last:   turn{script(parse("", "COMMIT"), bind("", ""), describePortal(""), execute("", 0), sync_), "1 2 n C[COMMIT] Z[I]"}},
	{name: "named statement with its Parse", after: isStillPrepared("s"),
		last: turn{script(parse("s", insertParameter), runPrepared("s", "@")), "1 2 D[@] C[INSERT 0 1] Z[I]"}},
}

// usualCommits are further ways in which drivers commit.
var usualCommits = []commitCase{
	{name: "unnamed statement with its Parse", after: isStillPrepared(""),
		last: turn{script(run(insertParameter, "@"), sync_), "1 2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "Parse, Flush, Bind", after: isStillPrepared("s"),
		before: conversation{{script(parse("s", insertParameter), describeStatement("s"), flush), "1 t T"}},
		last:   turn{runPrepared("s", "@"), "2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "BEGIN to COMMIT in one batch", refusal: safeToRepeat,
		last: turn{script(run("BEGIN"), run(insertMark), run("COMMIT"), sync_), "1 2 C[BEGIN] 1 2 C[INSERT 0 1] 1 2 C[COMMIT] Z[I]"}},
	{name: "defer_begin", defersBegin: true, before: openWrite, last: commitTurn, refusal: safeToRepeat},
	{name: "function", last: says("SELECT writes('@')", "T D[1] C[SELECT 1] Z[I]")},
	{name: "session mode", database: "session", before: openWrite, last: commitTurn, refusal: safeToRepeatFatal, endsSession: true},
}

// rareAutocommits are writes outside a transaction block.
var rareAutocommits = []commitCase{
	{name: "named statement", after: isStillPrepared("s"),
		before: conversation{{script(parse("s", insertParameter), sync_), "1 Z[I]"}},
		last:   turn{runPrepared("s", "@"), "2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "unnamed statement", after: isStillPrepared(""),
		before: conversation{{script(parse("", insertParameter), describeStatement(""), sync_), "1 t T Z[I]"}},
		last:   turn{runPrepared("", "@"), "2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "unnamed Parse, Flush, Bind", after: isStillPrepared(""),
		before: conversation{{script(parse("", insertParameter), describeStatement(""), flush), "1 t T"}},
		last:   turn{runPrepared("", "@"), "2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "a name is used again", after: isStillPrepared("s"),
		before: conversation{{script(parse("s", "SELECT 1"), sync_), "1 Z[I]"}},
		last:   turn{script(closeStatement("s"), parse("s", insertParameter), runPrepared("s", "@")), "3 1 2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "batch", last: turn{script(run("SELECT 1"), run(insertMark), run(insertParameter, "other"), run("SELECT 2"), sync_),
		"1 2 D[1] C[SELECT 1] 1 2 C[INSERT 0 1] 1 2 D[other] C[INSERT 0 1] 1 2 D[2] C[SELECT 1] Z[I]"}},
	{name: "pipeline", last: turn{script(run(insertParameter, "first"), sync_, runPrepared("", "@"), runPrepared("", "last")),
		"1 2 D[first] C[INSERT 0 1] Z[I] 2 D[@] C[INSERT 0 1] Z[I] 2 D[last] C[INSERT 0 1] Z[I]"}},
	{name: "pipeline of queries", last: turn{script(query("SELECT 1"), query(insertMark), query("SELECT 2")),
		"T D[1] C[SELECT 1] Z[I] C[INSERT 0 1] Z[I] T D[2] C[SELECT 1] Z[I]"}},
	{name: "two statements in a query", last: says(insertMark+"; SELECT 1", "C[INSERT 0 1] T D[1] C[SELECT 1] Z[I]")},
	{name: "WITH", last: runsExtended("WITH i AS ("+insertMark+") SELECT 1", "D[1] C[SELECT 1] Z[I]")},
	{name: "suspended portal", last: turn{script(parse("", insertParameter), bind("", "", "@"), execute("", 1), sync_), "1 2 D[@] s Z[I]"}},
	{name: "no row is changed", last: says("DELETE FROM marks WHERE mark = '@'", "C[DELETE 0] Z[I]"), writesNothing: true},
	{name: "deferred constraint holds", last: says("INSERT INTO marks VALUES ('@', 1)", "C[INSERT 0 1] Z[I]")},
	{name: "deferred constraint fails", last: runsExtended(insertOrphan, "C[INSERT 0 1] E[23503] Z[I]"), writesNothing: true},
	{name: "statement mode", database: "statement", last: autocommitTurn},
	{name: "settings", last: autocommitTurn,
		before: conversation{says("SET work_mem = 77", "C[SET] Z[I]")},
		after:  conversation{says("SHOW work_mem", "T D[77kB] C[SHOW] Z[I]")}},
	{name: "Flush before the Sync", refusal: safeToRepeat,
		before: conversation{{script(run(insertMark), flush), "1 2 C[INSERT 0 1]"}},
		last:   turn{script(sync_), "Z[I]"}},
	{name: "notice", last: says(insertMark+" RETURNING talks()", "N[hello] T D[1] C[INSERT 0 1] Z[I]"), refusal: safeToRepeat},
	{name: "many rows", refusal: safeToRepeat, last: says("WITH i AS ("+insertMark+") SELECT 1 FROM generate_series(1, 7000)",
		"T "+strings.Repeat("D[1] ", 7000)+"C[SELECT 7000] Z[I]")},
	{name: "long row", refusal: safeToRepeat, last: runsExtended(insertMark+" RETURNING repeat('x', 90000)",
		"D["+digestOfLong([]byte(strings.Repeat("x", 90000)))+"] C[INSERT 0 1] Z[I]")},
	{name: "long parameter", refusal: safeToRepeat,
		last: turn{script(run("INSERT INTO marks VALUES (rtrim($1))", "@"+strings.Repeat(" ", 90000)), sync_), "1 2 C[INSERT 0 1] Z[I]"}},
	{name: "INSERT in session mode", database: "session", last: autocommitTurn, refusal: safeToRepeatFatal, endsSession: true},
	{name: "named statement in session mode", database: "session", refusal: safeToRepeatFatal, endsSession: true,
		before: conversation{{script(parse("s", insertParameter), sync_), "1 Z[I]"}},
		last:   turn{runPrepared("s", "@"), "2 D[@] C[INSERT 0 1] Z[I]"}},
	{name: "pinned", last: autocommitTurn, refusal: safeToRepeatFatal, endsSession: true,
		before: conversation{says("SELECT pg_advisory_lock_shared(7)", "T D[] C[SELECT 1] Z[I]")}},
}

// rareBlocks are transaction blocks.
var rareBlocks = []commitCase{
	{name: "named COMMIT", before: openWrite, refusal: safeToRepeat,
		last:  turn{script(parse("c", "COMMIT"), runPrepared("c")), "1 2 C[COMMIT] Z[I]"},
		after: conversation{beginTurn, {runPrepared("c"), "2 C[COMMIT] Z[I]"}}},
	{name: "COMMIT that was prepared earlier", refusal: safeToRepeat,
		before: conversation{{script(parse("c", "COMMIT"), sync_), "1 Z[I]"}, beginTurn, markTurn},
		last:   turn{runPrepared("c"), "2 C[COMMIT] Z[I]"}},
	{name: "COMMIT with a Flush", before: openWrite, last: turn{script(run("COMMIT"), flush), "1 2 C[COMMIT]"}, refusal: "E[40001]"},
	{name: "a read follows the COMMIT in its batch", before: openWrite, refusal: safeToRepeat,
		last: turn{script(run("COMMIT"), run("SELECT 1"), sync_), "1 2 C[COMMIT] 1 2 D[1] C[SELECT 1] Z[I]"}},
	{name: "a write follows a COMMIT in its batch", refusal: "C[COMMIT] 1 2 " + safeToRepeat,
		last: turn{script(run("BEGIN"), run("SELECT writes('other')"), run("COMMIT"), run(insertMark), sync_),
			"1 2 C[BEGIN] 1 2 D[1] C[SELECT 1] 1 2 C[COMMIT] 1 2 C[INSERT 0 1] Z[I]"}},
	{name: "unusual settings", last: commitTurn, refusal: safeToRepeat,
		before: conversation{says("SET client_encoding = SJIS", "C[SET] Z[I]"), says("SET standard_conforming_strings = off", "C[SET] Z[I]"),
			says("SET extra_float_digits = -15", "C[SET] Z[I]"), says("SET synchronous_commit = local", "C[SET] Z[I]"),
			says("SET default_transaction_isolation = serializable", "C[SET] Z[I]"), beginTurn, markTurn}},
	{name: "pipelined transaction", refusal: safeToRepeat + " T D[1] C[SELECT 1] Z[I]",
		last: turn{script(query("BEGIN"), query(insertMark), query("COMMIT"), query("SELECT 1")),
			"C[BEGIN] Z[T] C[INSERT 0 1] Z[T] C[COMMIT] Z[I] T D[1] C[SELECT 1] Z[I]"}},
	{name: "defer_begin and a batch", defersBegin: true, before: conversation{beginTurn}, refusal: safeToRepeat,
		last: turn{script(run(insertMark), run("COMMIT"), sync_), "1 2 C[INSERT 0 1] 1 2 C[COMMIT] Z[I]"}},
	{name: "BEGIN and a write in one query", last: commitTurn, refusal: safeToRepeat,
		before: conversation{says("BEGIN; "+insertMark, "C[BEGIN] C[INSERT 0 1] Z[T]")}},
	{name: "savepoints", last: commitTurn, refusal: safeToRepeat,
		before: conversation{beginTurn, says("SAVEPOINT a", "C[SAVEPOINT] Z[T]"), markTurn, says("SELECT 1/0", "E[22012] Z[E]"),
			says("ROLLBACK TO a", "C[ROLLBACK] Z[T]"), markTurn, says("RELEASE a", "C[RELEASE] Z[T]")}},
	{name: "SET LOCAL", last: commitTurn, refusal: safeToRepeat,
		before: conversation{beginTurn, says("SET LOCAL work_mem = 77", "C[SET] Z[T]"), markTurn}},
	{name: "local set_config", last: commitTurn, refusal: safeToRepeat,
		before: conversation{beginTurn, says("SELECT set_config('app.tenant', '1', true)", "T D[1] C[SELECT 1] Z[T]"), markTurn}},
	{name: "function in a transaction", last: commitTurn, refusal: safeToRepeat,
		before: conversation{beginTurn, says("SELECT writes('@')", "T D[1] C[SELECT 1] Z[T]")}},
	{name: "function and then a read", last: commitTurn, refusal: safeToRepeat,
		before: conversation{beginTurn, says("SELECT writes('@')", "T D[1] C[SELECT 1] Z[T]"), says("SELECT 1", "T D[1] C[SELECT 1] Z[T]")}},
	{name: "the first write changes nothing", last: commitTurn, refusal: safeToRepeat,
		before: conversation{beginTurn, says("DELETE FROM marks WHERE false", "C[DELETE 0] Z[T]"), markTurn}},
	{name: "COPY in a transaction", last: commitTurn, refusal: safeToRepeat,
		before: conversation{beginTurn, says("COPY marks (mark) FROM STDIN", "G"), {script(copyData("other\n"), copyDone), "C[COPY 1] Z[T]"}, markTurn}},
}

// doubtfulCommits write or commit where their text does not show it, or do not commit where it seems so.
var doubtfulCommits = mayStayUnknown([]commitCase{
	{name: "CALL that commits", last: says("CALL commits_itself('@')", "C[CALL] Z[I]")},
	{name: "extended CALL that commits", last: runsExtended("CALL commits_itself('@')", "C[CALL] Z[I]")},
	{name: "DO that commits", last: runsExtended("DO $$begin "+insertMark+"; commit; end$$", "C[DO] Z[I]")},
	{name: "BEGIN to COMMIT in one query", last: says("BEGIN; "+insertMark+"; COMMIT", "C[BEGIN] C[INSERT 0 1] C[COMMIT] Z[I]")},
	{name: "COMMIT AND CHAIN", before: openWrite, last: says("COMMIT AND CHAIN", "C[COMMIT] Z[T]"), refusal: safeToRepeat},
	{name: "stable function that writes", last: says("SELECT seems_stable('@')", "T D[1] C[SELECT 1] Z[I]")},
	{name: "stable function after an empty write", last: commitTurn, refusal: safeToRepeat,
		before: conversation{beginTurn, says("DELETE FROM marks WHERE false", "C[DELETE 0] Z[T]"), says("SELECT seems_stable('@')", "T D[1] C[SELECT 1] Z[T]")}},
	{name: "cursor that writes during the commit", last: commitTurn, refusal: safeToRepeat,
		before: conversation{beginTurn, says("DECLARE c CURSOR WITH HOLD FOR SELECT writes('@')", "C[DECLARE CURSOR] Z[T]")}},
	{name: "view that writes under the transaction's search_path", database: "session", last: commitTurn, refusal: safeToRepeat,
		before: conversation{beginTurn, says("SET LOCAL search_path = tenant, public", "C[SET] Z[T]"), says("SET LOCAL app.mark = '@'", "C[SET] Z[T]"),
			says("TABLE ambiguous", "T D[1] C[SELECT 1] Z[T]")}},
	{name: "view that writes under the session's search_path", database: "session", last: commitTurn, refusal: safeToRepeat,
		before: conversation{says("SET search_path = tenant, public", "C[SET] Z[I]"), beginTurn, says("SET LOCAL app.mark = '@'", "C[SET] Z[T]"),
			says("TABLE ambiguous", "T D[1] C[SELECT 1] Z[T]")}},
	{name: "long text", last: says(insertMark+strings.Repeat(" ", 90000), "C[INSERT 0 1] Z[I]")},
	{name: "COMMIT of a failed transaction", last: says("COMMIT", "C[ROLLBACK] Z[I]"), refusal: safeToRepeat, writesNothing: true,
		before: conversation{beginTurn, markTurn, says("SELECT 1/0", "E[22012] Z[E]")}},
})

func mayStayUnknown(cases []commitCase) []commitCase {
	cases = slices.Clone(cases)
	for i := range cases {
		cases[i].mayStayUnknown = true
	}
	return cases
}

// commitCases leaves out the rare ones under -short.
func commitCases() []commitCase {
	if testing.Short() {
		return slices.Concat(basicCommits, usualCommits)
	}
	return slices.Concat(basicCommits, usualCommits, rareAutocommits, rareBlocks, doubtfulCommits)
}
