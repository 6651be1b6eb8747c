package cancel

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// In the texts of this file, @ stands for the name of one client's table.
const (
	stepwiseSchema = `CREATE TABLE @_parent (n int) PARTITION BY LIST (n); CREATE TABLE @ PARTITION OF @_parent FOR VALUES IN (1);
		CREATE INDEX @_old ON @ (n); CREATE PROCEDURE @_fill() LANGUAGE plpgsql AS ` + fillInSteps
	fillInSteps = "$$BEGIN INSERT INTO @ VALUES (1); COMMIT; LOCK @; INSERT INTO @ VALUES (1); END$$"
	buildIndex  = "CREATE UNIQUE INDEX CONCURRENTLY @_new ON @ (n)"

	hasNewIndex   = "SELECT indisvalid FROM pg_index WHERE indexrelid = '@_new'::regclass"
	hasNoBadIndex = "SELECT count(*) = 0 FROM pg_index WHERE indrelid = '@'::regclass AND NOT indisvalid"
	isFilled      = "SELECT count(*) = 2 FROM @"
	waitsForTable = "wait_event_type = 'Lock'"
)

// stepwiseLab has a transaction that keeps statements on the clients' tables from their last step.
type stepwiseLab struct {
	*Lab
	owner, blocker *Raw
	tableCount     int
}

func newStepwiseLab(t *testing.T, lines ...string) *stepwiseLab {
	t.Helper()
	l := &stepwiseLab{Lab: NewLab(t, "18", lines...)}
	l.SQL("GRANT ALL ON SCHEMA public TO PUBLIC")
	l.owner = MustLogin(t, l.Direct())
	l.blocker = MustLogin(t, l.Direct())
	l.blocker.Does(t, "BEGIN")
	return l
}

// newTable returns the function that puts the table's name into a text.
func (l *stepwiseLab) newTable() (named func(string) string) {
	l.tableCount++
	named = strings.NewReplacer("@", fmt.Sprint("t", l.tableCount)).Replace
	l.owner.Does(l.T, named(stepwiseSchema))
	l.blocker.Does(l.T, named("LOCK @_parent IN ROW EXCLUSIVE MODE"))
	return named
}

func (l *stepwiseLab) start(mode, style, sql string) *Raw {
	c := MustLogin(l.T, l.Mode(mode))
	if style == "prepared" {
		c.Says(l.T, "1 1 Z[I]", Parse("s", sql), Parse("other", "SELECT 1"), Sync)
	}
	requests := map[string][]pgproto3.FrontendMessage{
		"simple":   Script(Query(sql)),
		"extended": Script(Run(sql), Sync),
		"prepared": Script(RunNamed("s"), Sync),
	}
	Must(l.T, c.Send(requests[style]...))
	return c
}

func TestDisconnectLeavesNothingHalfDone(t *testing.T) {
	t.Parallel()
	longComment := "/*" + strings.Repeat("x", 300_000) + "*/"
	cases := []struct{ style, sql, isDone string }{
		{"simple", buildIndex, hasNewIndex},
		{"extended", "-- up\ncreate index/**/concurrently if not exists @_new on @ (n);", hasNewIndex},
		{"prepared", buildIndex, hasNewIndex},
		{"simple", longComment + buildIndex, hasNewIndex},
		{"extended", buildIndex + longComment, hasNewIndex},
		{"prepared", longComment + buildIndex, hasNewIndex},
		{"simple", "REINDEX TABLE CONCURRENTLY @", hasNoBadIndex},
		{"prepared", `REINDEX ("concurrently" on) INDEX @_old`, hasNoBadIndex},
		{"extended", "DROP INDEX CONCURRENTLY @_old", hasNoBadIndex},
		{"simple", "ALTER TABLE @_parent DETACH PARTITION @ CONCURRENTLY", "SELECT NOT relispartition FROM pg_class WHERE relname = '@'"},
		{"prepared", "CALL @_fill()", isFilled},
		{"simple", "DO " + fillInSteps, isFilled},
		{"simple", "BEGIN; INSERT INTO @ VALUES (1); COMMIT; LOCK @; INSERT INTO @ VALUES (1)", isFilled},
	}
	for _, mode := range []string{"transaction", "session", "statement"} {
		t.Run(mode, func(t *testing.T) {
			l := newStepwiseLab(t, fmt.Sprint("default_pool_size = ", len(cases)), "resolve_commits = true")
			var clients []*Raw
			var checks []string
			for _, test := range cases {
				named := l.newTable()
				clients = append(clients, l.start(mode, test.style, named(test.sql)))
				checks = append(checks, named(test.isDone))
			}
			l.Eventually(len(cases), waitsForTable)
			for _, c := range clients {
				c.Reset()
			}
			release := l.Hold()
			for range cases { // The whole pool serves other clients meanwhile.
				Must(t, MustLogin(t, l.Mode(mode)).Blocked("next"))
			}
			release()
			l.blocker.Does(t, "COMMIT")
			l.AtRest()
			for _, check := range checks {
				l.owner.Asks(t, check, "t")
			}
		})
	}
}

// In session mode only the server's answers say which statement a name stands for.
func TestDisconnectAfterAParseThatHasFailed(t *testing.T) {
	t.Parallel()
	l := newStepwiseLab(t)
	wrong := Parse("wrong", "wrong")
	cases := []struct {
		name, answer string
		batch        []pgproto3.FrontendMessage
	}{
		{"s", "E[42P05] Z[I]", Script(Parse("s", "SELECT 1"), Sync)},
		{"s", "E[42601] Z[I]", Script(wrong, CloseStatement("s"), Parse("s", "SELECT 1"), Sync)},
		{"", "E[42601] Z[I]", Script(wrong, Parse("", "SELECT 1"), Sync)},
	}
	var checks []string
	for i, test := range cases {
		named := l.newTable()
		c := MustLogin(t, l.Session())
		c.Says(t, "1 Z[I]", Parse(test.name, named("CALL @_fill()")), Sync)
		c.Says(t, test.answer, test.batch...)
		Must(t, c.Send(Script(RunNamed(test.name), Sync)...))
		l.Eventually(i+1, waitsForTable)
		c.Reset()
		Await(t, "the connection has left the pool", func() bool { return strings.Count(l.Pooler.Log(), "request runs on outside the pool") > i })
		checks = append(checks, named(isFilled))
	}

	// A name that the server has given to another statement is cancelled again.
	named := l.newTable()
	c := MustLogin(t, l.Session())
	c.Says(t, "1 Z[I]", Parse("s", named("CALL @_fill()")), Sync)
	c.Says(t, "3 1 Z[I]", CloseStatement("s"), Parse("s", named("CREATE INDEX ON @ (n)")), Sync)
	Must(t, c.Send(Script(RunNamed("s"), Sync)...))
	l.Eventually(len(cases)+1, waitsForTable)
	c.Reset()
	l.Eventually(len(cases), waitsForTable)

	l.blocker.Does(t, "COMMIT")
	l.AtRest()
	for _, check := range checks {
		l.owner.Asks(t, check, "t")
	}
}

func TestOtherStatementsAreStillCancelled(t *testing.T) {
	t.Parallel()
	l := newStepwiseLab(t)
	named := l.newTable()
	l.owner.Does(t, "CREATE PROCEDURE nothing() LANGUAGE sql AS ''", named("CREATE PROCEDURE locks() LANGUAGE sql AS 'LOCK @'"))
	for _, mode := range []string{"transaction", "session"} {
		for before, sql := range map[string]string{"CALL nothing()": "CREATE INDEX ON @ (n) -- CONCURRENTLY", "BEGIN": "CALL locks()"} {
			c := MustLogin(t, l.Mode(mode))
			_, err := c.Exchange(1, Script(Run(before), Sync)...)
			Must(t, err)
			Must(t, c.Send(Script(Run(named(sql)), Sync)...))
			l.Eventually(1, waitsForTable)
			c.Reset()
			l.Eventually(0, waitsForTable)
		}
	}
}

// Abandoned calls would otherwise pile up behind a lock.
func TestOnlyProceduresThatCommitRunOn(t *testing.T) {
	t.Parallel()
	l := newStepwiseLab(t, CatalogStaysKnown)
	named := l.newTable()
	l.owner.Does(t, named("CREATE PROCEDURE locks() LANGUAGE plpgsql AS 'BEGIN LOCK @; END'"),
		named("CREATE PROCEDURE nested() LANGUAGE plpgsql AS 'BEGIN IF true THEN CALL @_fill(); END IF; END'"))
	abandon := func(style, sql string) {
		l.KnowsCatalog(MustLogin(t, l.Transaction()))
		c := l.start("transaction", style, named(sql))
		l.Eventually(1, waitsForTable)
		c.Reset()
	}
	for style, sql := range map[string]string{"prepared": "CALL locks()", "simple": "DO 'BEGIN /* call Bob */ LOCK @; END'"} {
		abandon(style, sql)
		l.Eventually(0, waitsForTable)
	}
	abandon("simple", "CALL nested()")
	Await(t, "the connection has left the pool", func() bool { return strings.Contains(l.Pooler.Log(), "request runs on outside the pool") })
	l.blocker.Does(t, "COMMIT")
	l.AtRest()
	l.owner.Asks(t, named(isFilled), "t")
}

func TestKillStopsStatementsThatCommitInSteps(t *testing.T) {
	t.Parallel()
	l := newStepwiseLab(t)
	leaves := l.start("transaction", "simple", l.newTable()(buildIndex))
	l.start("transaction", "simple", l.newTable()(buildIndex))
	l.Eventually(2, waitsForTable)
	leaves.Reset()
	Await(t, "the connection has left the pool", func() bool { return strings.Contains(l.Pooler.Log(), "request runs on outside the pool") })
	l.Command("KILL transaction")
	l.Eventually(0, waitsForTable)
}
