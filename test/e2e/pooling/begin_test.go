package pooling

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// A client is answered as by the server itself, whatever follows its BEGIN.
func TestDeferredBeginIsAnsweredAsByTheServer(t *testing.T) {
	t.Parallel()
	type requests = [][]pgproto3.FrontendMessage
	q := func(sql string) []pgproto3.FrontendMessage { return Script(Query(sql)) }
	use := func(name string) []pgproto3.FrontendMessage {
		return Script(Bind("", name), DescribePortal(""), Execute("", 0), Sync)
	}
	insert := "INSERT INTO w VALUES (1)"
	for _, version := range Versions(t, "12", "18") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			// Until the catalog is read, an INSERT would keep the connection for lastval(), and the next BEGIN would run on it.
			l := NewLab(t, version, "default_pool_size = 1", DeferBegin, `lastval_wait = "0s"`)
			l.SQL("CREATE TABLE w (n int)", "GRANT ALL ON w TO PUBLIC")
			direct, through, other := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction(), "application_name", "other")
			both := func(all ...[]pgproto3.FrontendMessage) {
				t.Helper()
				for _, request := range all {
					want, err := direct.Exchange(1, request...)
					Must(t, err)
					through.Says(t, want, request...)
				}
			}
			both(q("SET work_mem = 77"), Script(Parse("b", "BEGIN"), Parse("c", "END"), Sync))
			for i, begin := range (requests{q("BEGIN"), q("start transaction; -- x"), Script(Run("BEGIN WORK"), Sync), use("b")}) {
				for j, behind := range []requests{
					{q("COMMIT")}, {q("ABORT")}, {use("c")}, {Script(Run("ROLLBACK"), Sync), use("")}, {q("COMMIT AND CHAIN"), q(insert)},
					{q("BEGIN")}, {q(insert)}, {Script(Run(insert), Sync)}, {q("SELEC 1"), q(insert)}, {q("")}, {Script(Sync), q(insert)},
					{q("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"), q("SHOW transaction_isolation")},
					{q("SAVEPOINT a"), q("SELECT 1/0"), q("ROLLBACK TO a"), q("SHOW work_mem")},
					{use("b"), q(insert)}, {use("b"), Script(DescribePortal(""), Sync)}, {q("BEGIN"), Script(DescribePortal(""), Sync)},
					{q("BEGIN READ ONLY"), q(insert)}, {q("COMMIT"), q("BEGIN READ ONLY"), q("BEGIN"), q(insert)},
					{q("VACUUM w")}, {q("LOCK w IN ROW SHARE MODE")}, {use("")}, {Script(Execute("", 0), Sync)}, {Script(DescribePortal(""), Sync)},
					{q(insert + strings.Repeat(" ", 40<<10))},
				} {
					both(begin)
					if (i+j)%2 == 0 { // the only connection is free, and comes back with other settings
						other.Asks(t, "SHOW work_mem", "4MB")
					}
					both(append(behind, q("ROLLBACK"))...)
				}
			}
			Same(t, "rows", l.Value("SELECT count(*)::text FROM w"), "0")
		})
	}
}

// A first statement that gets no server fails the block. Nothing behind it commits by itself.
func TestDeferredBeginIsRefused(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", DeferBegin)
	l.SQL("CREATE TABLE w (n int)", "GRANT ALL ON w TO PUBLIC")
	holder, c := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	Must(t, holder.Hold(Conversation{BeginTurn, InsertTurn}))
	Must(t, c.Hold(Conversation{BeginTurn, Says("COMMIT", "C[COMMIT] Z[I]"), BeginTurn}))
	Same(t, "holders", len(l.Rows("SHOW HOLDERS")), 1)
	Must(t, c.Cancel(l.Pooler.Addr)) // it runs nothing
	failed := Conversation{Says("INSERT INTO w VALUES (2)", "E[25P02] Z[E]"), Says("COMMIT", "C[ROLLBACK] Z[I]"), BeginTurn}
	for _, request := range [][]pgproto3.FrontendMessage{Script(Query("INSERT INTO w VALUES (2)")), Script(Run("INSERT INTO w VALUES (2)"), Sync)} {
		Must(t, c.Send(request...))
		l.Waiting(1)
		Must(t, c.Cancel(l.Pooler.Addr))
		Must(t, c.Expect("E[57014] Z[E]"))
		Must(t, c.Hold(failed))
	}
	l.Pooler.Edit(t, func(s string) string { return ReplaceLine(s, "defer_begin", `query_wait_timeout = "50ms"`) })
	l.Command("RELOAD")
	got, err := c.Exchange(2, Query("INSERT INTO w VALUES (2)"), Query("INSERT INTO w VALUES (2)"))
	if Must(t, err); !strings.HasPrefix(got, "E[") || !strings.HasSuffix(got, "Z[E] E[25P02] Z[E]") {
		t.Errorf("a pipeline that has waited too long: %s", got)
	}
	Must(t, c.Hold(Conversation{RollbackTurn}))
	Must(t, holder.Hold(Conversation{RollbackTurn}))
	Same(t, "rows", l.Value("SELECT count(*)::text FROM w"), "0")
}

// PAUSE does not wait for such a block, a drain does.
func TestDeferredBeginPauseAndDrain(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", DeferBegin)
	l.SQL("CREATE TABLE w (n int)", "GRANT ALL ON w TO PUBLIC")
	c, empty, idle := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	Must(t, c.Hold(Conversation{BeginTurn}))
	l.Command("PAUSE")
	Must(t, c.Send(InsertTurn.Send...))
	l.Waiting(1)
	l.Command("RESUME")
	Must(t, c.Expect(InsertTurn.Want))
	Must(t, c.Hold(Conversation{RollbackTurn, BeginTurn}))
	Must(t, empty.Hold(Conversation{BeginTurn}))
	Must(t, l.Pooler.Signal(syscall.SIGTERM))
	Must(t, idle.Expect("E[57P01] EOF"))
	Must(t, c.Hold(Conversation{InsertTurn, Says("COMMIT", "C[COMMIT] Z[I] E[57P01] EOF")}))
	Must(t, empty.Hold(Conversation{Says("COMMIT", "C[COMMIT] Z[I] E[57P01] EOF")}))
	Await(t, "Fencepost ends", func() bool { return !l.Pooler.Running() })
	Same(t, "rows", l.Value("SELECT count(*)::text FROM w"), "1")
}

// The limits are those of a transaction, as without the setting.
func TestDeferredBeginTimeLimits(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"idle_transaction_timeout", "transaction_timeout"} {
		l := NewLab(t, "18", limit+` = "100ms"`, DeferBegin)
		c := MustLogin(t, l.Transaction())
		Must(t, c.Hold(Conversation{BeginTurn}))
		m, err := c.Next()
		Must(t, err)
		Same(t, limit, Note(m), map[string]string{"idle_transaction_timeout": "E[25P03]", "transaction_timeout": "E[25P04]"}[limit])
	}
}

// A loss that the BEGIN would have met by itself stays hidden where the first statement is known to have had no effect.
func TestDeferredBeginLosesItsServer(t *testing.T) {
	t.Parallel()
	l, s := SnaredLab(t, "18")
	l.Pooler.Edit(t, func(s string) string { return strings.Replace(s, "[fencepost]\n", "[fencepost]\n"+DeferBegin+"\n", 1) })
	l.Command("RELOAD")
	read, lost := Says("TABLE t", "T D[1] C[SELECT 1] Z[T]"), "E[57P01] Z[E]"
	for _, c := range []struct {
		database, at, reason string
		talk                 Conversation
	}{
		{"transaction", "TABLE t", "", Conversation{read, InsertTurn}},
		{"transaction", "SET LOCAL", "", Conversation{Says("SET LOCAL work_mem = 77", "C[SET] Z[T]"), Says("SHOW work_mem", "T D[77kB] C[SHOW] Z[T]")}},
		{"transaction", "INSERT", "in_transaction", Conversation{Says("INSERT INTO w VALUES (1)", lost), Says("INSERT INTO w VALUES (1)", "E[25P02] Z[E]")}},
		{"transaction", "outside", "not_proved", Conversation{Says("TABLE outside", lost)}},
		{"transaction", "plain", "in_transaction", Conversation{read, Says("TABLE plain", lost)}},
		{"repeats", "TABLE t", "", Conversation{read, InsertTurn}},
		{"repeats", "plain", "", Conversation{read, Says("TABLE plain", read.Want), InsertTurn}},
	} {
		client, name := MustLogin(t, l.Mode(c.database)), fmt.Sprint(c.database, " at ", c.at)
		s.Set(c.at)
		Must(t, client.Hold(append(append(Conversation{BeginTurn}, c.talk...), RollbackTurn)), name)
		Same(t, name+": snares left", len(s.Set()), 0)
		Same(t, name, l.LastFailover(), c.reason)
		client.Terminate()
	}
	c := MustLogin(t, l.Transaction())
	Must(t, c.Hold(Conversation{BeginTurn}))
	l.SQL(TerminateAll(l.DB))
	l.Eventually(0, "true")
	Must(t, c.Hold(Conversation{InsertTurn, RollbackTurn}))
	Same(t, "rows", l.Value("SELECT count(*)::text FROM w"), "0")
}

func TestDeferredBeginKeepsItsModesAfterALoss(t *testing.T) {
	t.Parallel()
	l, s := SnaredLab(t, "18")
	l.Set(DeferBegin)
	for _, database := range []string{"transaction", "repeats"} {
		c := MustLogin(t, l.Mode(database))
		s.Set("TABLE t")
		c.Does(t, "START TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY", "TABLE t")
		Same(t, "snares left", len(s.Set()), 0)
		c.Says(t, "T D[repeatable read] C[SHOW] T D[on] C[SHOW] Z[T]", Query("SHOW transaction_isolation; SHOW transaction_read_only"))

		s.Set("plain") // No other connection has the snapshot that the client has now seen.
		c.Says(t, "E[57P01] Z[E]", Query("TABLE plain"))
	}
}

func TestHintsAfterADeferredBegin(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", DeferBegin)
	c, holder := MustLogin(t, l.Transaction()), occupy(t, l.Transaction())
	isRefused := func(code string) {
		t.Helper()
		c.Does(t, "BEGIN")
		e, err := Refused(c, "SELECT 2")
		Must(t, err)
		Mentions(t, "the error", string(e), code, "Send ROLLBACK or reconnect")
		Same(t, code+" calls a retry safe", strings.Contains(string(e), "safe to retry"), false)
	}
	l.Set(`query_wait_timeout = "50ms"`)
	isRefused("53300")
	c.Does(t, "ROLLBACK")
	holder.Does(t, "ROLLBACK")
	l.Command("PAUSE")
	isRefused("57P03")
	c.Does(t, "ROLLBACK")
	l.Set("like_pgbouncer = true")
	isRefused("08P01")
}
