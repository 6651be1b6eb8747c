package recovery

import (
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// The write would commit by itself if only the request with its BEGIN were refused.
func TestRefusedBeginAmongOtherStatements(t *testing.T) {
	t.Parallel()
	l := newResolveLab(t, "18")
	for _, opening := range [][]pgproto3.FrontendMessage{
		Script(Query("SELECT 1; BEGIN")),
		Script(Query("ROLLBACK; BEGIN")),
		Script(Run("DEALLOCATE ALL"), Run("BEGIN"), Sync),
	} {
		c := MustLogin(t, l.Transaction())
		l.Command("PAUSE transaction")
		Must(t, c.Send(Script(opening, Query(insertMark), Query("ROLLBACK"))...))
		l.Waiting(1)
		Must(t, c.Cancel(l.Pooler.Addr))
		l.Command("RESUME transaction")
		got, err := c.Answers(3)
		Check(t, "the answers", got, err, "E[57014] EOF")
	}
	Same(t, "rows", l.Value("SELECT count(*)::text FROM marks"), "0")
}

// The socket is closed while all writes but the first still wait in Fencepost.
func TestResolveRunsAPipelineBeforeTerminate(t *testing.T) {
	t.Parallel()
	l := newResolveLab(t, "18", heldMarksSchema)
	release := l.Hold()
	for _, at := range []Place{l.Transaction(), l.Session()} {
		c := MustLogin(t, at)
		writes := slices.Repeat(Script(Query(insertMark), Run(insertMark), Sync), 25)
		Must(t, c.Send(Script(writes, &pgproto3.Terminate{})...))
		c.Socket.Close()
	}
	l.Eventually(2, isHeld)
	release()
	Await(t, "all writes have committed", func() bool { return l.Value("SELECT count(*)::text FROM marks") == "100" })
}

// pgjdbc sends a transaction's first statement without waiting for the answer to BEGIN, and with autosave each after a SAVEPOINT.
func TestLossAfterAPipelinedBegin(t *testing.T) {
	t.Parallel()
	const (
		begun     = "C[BEGIN] Z[T] "
		beginLen  = len("CxxxxBEGIN\x00ZxxxxT")
		savedLen  = len("CxxxxSAVEPOINT\x00ZxxxxT")
		parsedLen = len("1xxxx")
	)
	l, snare := SnaredLab(t, "18")
	begin, savepoint := Query("BEGIN"), Query("SAVEPOINT s")
	write := Script(Run("INSERT INTO w SELECT 1 WHERE 'here' > ''"), Sync)
	long := Script(Run("SELECT 'here'"+strings.Repeat(" ", 17<<10)), Sync)
	for _, test := range []struct {
		name, database string
		sent           []pgproto3.FrontendMessage
		answeredBytes  int
		want           string
	}{
		{"nothing is answered", "transaction", Script(begin, write), 0, "E[57P01] Z[E] E[25P02] Z[E]"},
		{"BEGIN is answered", "transaction", Script(begin, write), beginLen, begun + "E[57P01] Z[E]"},
		{"SAVEPOINT too", "transaction", Script(begin, savepoint, write), beginLen + savedLen, begun + "C[SAVEPOINT] Z[T] E[57P01] Z[E]"},
		{"a part of the statement too", "transaction", Script(begin, write), beginLen + parsedLen, begun + "1 E[57P01] EOF"},
		{"session mode", "session", Script(begin, write), 0, "E[57P01] EOF"},
		{"too long to keep", "transaction", Script(begin, long), 0, "E[57P01] EOF"},
		{"a read is repeated", "repeats", Script(begin, Run("SELECT 'here'"), Sync), beginLen, begun + "1 2 D[here] C[SELECT 1] Z[T]"},
		{"COMMIT follows", "transaction", Script(begin, write, Query("COMMIT")), 0, "E[08007] EOF"},
		{"COMMIT follows an answered BEGIN", "transaction", Script(begin, write, Query("COMMIT")), beginLen, begun + "E[08007] EOF"},
		{"a write follows ROLLBACK", "transaction", Script(begin, Query("ROLLBACK"), write), beginLen, begun + "E[08007] EOF"},
		{"BEGIN fails", "transaction", Script(Query("BEGIN TYPO"), write), 0, "E[08007] EOF"},
	} {
		c := MustLogin(t, l.Mode(test.database))
		c.Does(t, "SELECT 1")
		snare.Spare.Store(int64(test.answeredBytes))
		snare.Set("'here'")
		Must(t, c.Send(test.sent...))
		Should(t, c.Expect(test.want), test.name)
		if !strings.HasSuffix(test.want, "EOF") {
			Should(t, c.Hold(Conversation{Says("ROLLBACK", "C[ROLLBACK] Z[I]"), Says("SELECT 1", "T D[1] C[SELECT 1] Z[I]")}), test.name)
		}
		c.Terminate()
	}
}

// When the session ends, the name of the unanswered COMMIT already stands for a SELECT.
func TestKillOfACommitWhoseNameIsUsedAgain(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	l.SQL(resolveSchema, "GRANT ALL ON known TO PUBLIC")
	locker := l.Admin()
	defer pgcluster.HangUp(locker)
	_, err := locker.Exec(t.Context(), "BEGIN; SELECT FROM known FOR UPDATE")
	Must(t, err)
	var clients []*Raw
	for _, test := range []struct {
		name  string
		after []pgproto3.FrontendMessage
	}{
		{"", Script(Sync, Run("SELECT 1"), Sync)},
		{"c", Script(Sync, CloseStatement("c"), Parse("c", "SELECT 1"), Sync)},
		{"c", Script(CloseStatement("c"), Parse("c", "SELECT 1"), Sync)},
	} {
		c := MustLogin(t, l.Transaction())
		c.Does(t, "BEGIN; INSERT INTO marks VALUES ('', 1)")
		c.Says(t, "1 Z[T]", Parse(test.name, "COMMIT"), Sync)
		Must(t, c.Send(Script(Bind("", test.name), Execute("", 0), test.after)...))
		clients = append(clients, c)
	}
	l.Eventually(len(clients), "wait_event_type = 'Lock'")
	l.Command("KILL transaction")
	for i, c := range clients {
		Should(t, c.Expect("E[08007] EOF"), "client", i)
	}
}
