package recovery

import (
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// A statement that follows a failed BEGIN commits by itself. The client must not hear that nothing was committed.
func TestLossAfterABeginThatMayHaveFailed(t *testing.T) {
	t.Parallel()
	write := Script(Run("INSERT INTO w SELECT 1 WHERE 'here' > ''"), Sync)
	for _, version := range Versions(t, "12", "15", "18", "19") {
		l, snare := SnaredLab(t, version)
		loses := func(c *Raw, what, want string) {
			t.Helper()
			c.Does(t, "SELECT 1")
			snare.Set("'here'")
			Must(t, c.Send(Script(Query("BEGIN"), write)...))
			Should(t, c.Expect(want), version, " ", what)
			c.Terminate()
		}
		const unknown, rolledBack = "E[08007] EOF", "E[57P01]"
		for _, at := range []Place{l.Transaction(), l.Session()} {
			loses(MustLogin(t, at), at.Name+" without a timeout", rolledBack)
			loses(MustLogin(t, at, "statement_timeout", "1min"), at.Name+" at login", unknown)
			c := MustLogin(t, at)
			c.Does(t, "SET statement_timeout = '1min'")
			loses(c, at.Name+" after SET", unknown)
		}
		l.SQL("ALTER DATABASE " + l.DB + " SET statement_timeout = '1min'")
		l.Command("RECONNECT")
		loses(MustLogin(t, l.Transaction()), "by default", unknown)
		loses(MustLogin(t, l.Transaction(), "statement_timeout", "0"), "turned off", rolledBack)

		// With the answer to its BEGIN, a client with a timeout knows as much as any other.
		snare.Spare.Store(int64(len("CxxxxBEGIN\x00ZxxxxT")))
		loses(MustLogin(t, l.Transaction()), "after the answer", "C[BEGIN] Z[T] E[57P01] Z[E]")

		// The server needs longer than its timeout to read this BEGIN.
		direct := MustLogin(t, l.Direct(), "statement_timeout", "5ms")
		Await(t, "a statement commits after a BEGIN that has timed out", func() bool {
			got, err := direct.Exchange(2, Query("BEGIN"+strings.Repeat(" READ WRITE", 200_000)), Query("INSERT INTO t VALUES (2)"))
			Must(t, err)
			if strings.HasSuffix(got, "Z[I]") {
				return got == "E[57014] Z[I] C[INSERT 0 1] Z[I]"
			}
			_, _ = direct.Query("ROLLBACK") // It may time out too, and is then sent again in the next round.
			return false
		})
	}
}
