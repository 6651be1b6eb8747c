package recovery

import (
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// pgjdbc closes the statements that its cache has evicted, and the portals of old result sets, in front of whatever it sends next.
// That may be a Query with BEGIN or SAVEPOINT, with no Sync in between. Newer versions add a Sync, and do not wait for its answer.
func TestLossOfARequestWithCloses(t *testing.T) {
	t.Parallel()
	const (
		closed    = "3 3 "
		begun     = "C[BEGIN] Z[T] "
		closeLen  = len("3xxxx")
		closedLen = 2 * closeLen
		readyLen  = len("ZxxxxT")
		beginLen  = len("CxxxxBEGIN\x00") + readyLen
		savedLen  = len("CxxxxSAVEPOINT\x00") + readyLen
		failed    = "E[57P01] Z[E] E[25P02] Z[E]"
		insert    = "INSERT INTO w SELECT 1 WHERE 'here' > ''"
	)
	l, snare := SnaredLab(t, "18")
	closes := Script(CloseStatement("old"), ClosePortal("C_1"))
	begin := Script(closes, Query("BEGIN"))
	write := Script(Run(insert), Sync)
	read := Script(Run("SELECT 'here'"), Sync)
	long := Script(Run("SELECT 'here'"+strings.Repeat(" ", 17<<10)), Sync)
	for _, test := range []struct {
		name, database string
		sent           []pgproto3.FrontendMessage
		answeredBytes  int
		want           string
	}{
		{"nothing is answered", "transaction", Script(begin, write), 0, closed + failed},
		{"one Close is answered", "transaction", Script(begin, write), closeLen, closed + failed},
		{"both are answered", "transaction", Script(begin, write), closedLen, closed + failed},
		{"BEGIN is answered", "transaction", Script(begin, write), closedLen + beginLen, closed + begun + "E[57P01] Z[E]"},
		{"many", "transaction", Script(slices.Repeat(closes, 200), begin, write), 0, strings.Repeat(closed, 201) + failed},
		{"the unnamed ones", "transaction", Script(CloseStatement(""), ClosePortal(""), begin, write), 0, closed + closed + failed},
		{"after BEGIN", "transaction", Script(Query("BEGIN"), closes, Query(insert)), 0, "E[57P01] Z[E] " + closed + "E[25P02] Z[E]"},
		{"before SAVEPOINT", "transaction", Script(Query("BEGIN"), closes, Query("SAVEPOINT s"), write), beginLen + closedLen + savedLen,
			begun + closed + "C[SAVEPOINT] Z[T] E[57P01] Z[E]"},
		{"before a BEGIN that is bound", "transaction", Script(closes, Run("BEGIN"), Sync, write), 0, closed + failed},
		{"after a BEGIN that is bound", "transaction", Script(Run("BEGIN"), closes, Sync, write), 0, "E[57P01] Z[E] E[25P02] Z[E]"},
		{"with a Sync that is answered", "transaction", Script(closes, Sync, Query("BEGIN"), write), closedLen + readyLen, closed + "Z[I] " + failed},
		{"with a Sync that is not", "transaction", Script(closes, Sync, Query("BEGIN"), write), 0, closed + "Z[I] " + failed},
		{"with a Sync and BEGIN alone", "transaction", Script(closes, Sync, Query("BEGIN /* 'here' */")), 0, closed + "Z[I] C[BEGIN] Z[T]"},
		{"with a Sync and no BEGIN", "transaction", Script(closes, Sync, write), 0, "E[08007] EOF"},
		{"with a Sync and an answered BEGIN", "transaction", Script(closes, Sync, Query("BEGIN"), write), closedLen + readyLen + beginLen,
			closed + "Z[I] " + begun + "E[57P01] Z[E]"},
		{"with a Sync, a transaction is repeated", "repeats", Script(closes, Sync, Query("BEGIN"), read), closedLen + readyLen + beginLen,
			closed + "Z[I] " + begun + "1 2 D[here] C[SELECT 1] Z[T]"},
		{"with a Sync and too long to keep", "transaction", Script(closes, Sync, Query("BEGIN"), long), closedLen + readyLen + beginLen,
			closed + "Z[I] " + begun + "E[57P01] EOF"},
		{"with a Sync in session mode", "session", Script(closes, Sync, Query("BEGIN"), write), closedLen + readyLen, closed + "Z[I] E[57P01] EOF"},
		{"session mode", "session", Script(begin, write), 0, "E[57P01] EOF"},
		{"session mode after BEGIN", "session", Script(begin, write), closedLen + beginLen, closed + begun + "E[57P01] EOF"},
		{"too long to keep", "transaction", Script(begin, long), 0, "E[57P01] EOF"},
		{"too long to keep after BEGIN", "transaction", Script(begin, long), closedLen + beginLen, closed + begun + "E[57P01] EOF"},
		{"BEGIN alone is sent again", "transaction", Script(closes, Query("BEGIN /* 'here' */")), 0, closed + "C[BEGIN] Z[T]"},
		{"a read is sent again", "transaction", Script(closes, Query("SELECT 'here'")), 0, closed + "T D[here] C[SELECT 1] Z[I]"},
		{"a transaction is repeated", "repeats", Script(begin, read), closedLen + beginLen, closed + begun + "1 2 D[here] C[SELECT 1] Z[T]"},
		{"a write without BEGIN", "transaction", Script(closes, Query(insert)), 0, closed + "E[08007] Z[I]"},
		{"COMMIT follows", "transaction", Script(begin, write, ClosePortal("C_2"), Query("COMMIT")), 0, "E[08007] EOF"},
		{"COMMIT follows an answered BEGIN", "transaction", Script(begin, write, ClosePortal("C_2"), Query("COMMIT")), closedLen + beginLen,
			closed + begun + "E[08007] EOF"},
		{"BEGIN fails", "transaction", Script(closes, Query("BEGIN TYPO"), write), 0, "E[08007] EOF"},
		// The server skips up to the next Sync after such a Close, so the second write would commit by itself.
		{"a Close fails", "transaction", Script(&pgproto3.Close{ObjectType: 'X'}, begin, write, write), 0, "E[08007] EOF"},
		{"a name may fail", "transaction", Script(CloseStatement("\xff"), begin, write, write), 0, "E[08007] EOF"},
		{"the BEGIN is closed", "transaction", Script(closes, Once("old"), write), 0, "E[08007] EOF"},
	} {
		c := MustLogin(t, l.Mode(test.database))
		c.Says(t, "1 Z[I]", Parse("old", "BEGIN"), Sync)
		snare.Spare.Store(int64(test.answeredBytes))
		snare.Set("'here'")
		Must(t, c.Send(test.sent...))
		err := c.Expect(test.want)
		Should(t, err, test.name)
		if err == nil && !strings.HasSuffix(test.want, "EOF") {
			c.Does(t, "ROLLBACK")
			Should(t, c.Hold(Conversation{Says("SELECT 1", "T D[1] C[SELECT 1] Z[I]")}), test.name)
		}
		if err == nil && strings.HasPrefix(test.want, closed) && !strings.HasSuffix(test.want, "EOF") {
			Should(t, c.Hold(Conversation{{Once("old"), "E[26000] Z[I]"}}), test.name)
		}
		c.Terminate()
	}
}

// A client that has sent Close messages and a Query waits for ReadyForQuery, and sends no Sync.
func TestRefusedQueryAfterCloses(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	c := MustLogin(t, l.Transaction())
	c.Says(t, "1 1 Z[I]", Parse("old", "SELECT 1"), Parse("", "SELECT 2"), Sync)
	l.Command("PAUSE transaction")
	Must(t, c.Send(CloseStatement("old"), ClosePortal("C_1"), Query("BEGIN")))
	l.Waiting(1)
	Must(t, c.Cancel(l.Pooler.Addr))
	Must(t, c.Expect("3 3 E[57014] Z[I]"))
	l.Command("RESUME transaction")
	c.Says(t, "E[26000] Z[I] E[26000] Z[I]", Script(Once("old"), Once(""))...)
}
