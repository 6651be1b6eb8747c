package sessions

import (
	"fmt"
	"strings"
	"testing"

	soakraw "fencepost/soak/raw"
	. "fencepost/test/e2e"
)

// tooLongToRead puts so much space in front of sql that Fencepost does not wait for the whole text.
func tooLongToRead(sql string) string { return strings.Repeat(" ", 600<<10) + sql }

// With a cached sequence, other clients' values stay on a connection until somebody asks for one.
func TestLongStatementGetsNoNumberOfAnother(t *testing.T) {
	t.Parallel()
	sql := tooLongToRead("SELECT LastVal()")
	for _, before := range []string{"SELECT 1", "BEGIN"} {
		for _, isQuery := range []bool{true, false} {
			t.Run(fmt.Sprint(before, ", Query ", isQuery), func(t *testing.T) {
				t.Parallel()
				l := NewNumbersLab(t, 50, "default_pool_size = 1", CatalogStaysKnown, `lastval_wait = "0s"`, fmt.Sprint("max_prepared_bytes = ", MiB))
				other, c := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
				l.KnowsCatalog(other)
				other.Does(t, "INSERT INTO a DEFAULT VALUES")
				c.Does(t, before)
				request := Script(Run(sql), Sync)
				if isQuery {
					request = Script(Query(sql))
				}
				got, err := c.Exchange(1, request...)
				mayEndSession := isQuery && before == "BEGIN"
				hasEnded := err != nil || strings.HasSuffix(got, "EOF")
				wasRefused := strings.Contains(got, "55000") && !hasEnded || mayEndSession && hasEnded
				if !wasRefused || strings.Contains(got, "D[") {
					t.Errorf("got %q, %v; want 55000", got, err)
				}
				c.Terminate()
				other.Asks(t, "SELECT 0", "0")
			})
		}
	}
}

func TestLastvalInRequestsThatCannotBeReadAhead(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "10s"`)
	const insert, ask = "INSERT INTO a DEFAULT VALUES", "SELECT lastval() > 0"
	encode := func(parts ...any) []byte {
		encoded, err := soakraw.Encode(Script(parts...)...)
		Must(t, err)
		return encoded
	}
	for name, steps := range map[string]struct {
		insert      string
		first, rest []byte
	}{
		"long INSERT": {tooLongToRead(insert), nil, encode(Query(ask))},
		"long Query":  {insert, nil, encode(Query(tooLongToRead(ask)))},
		"Parse alone": {insert, encode(Parse("", ask+strings.Repeat(" ", 9<<10))), encode(RunNamed(""), Sync)},
		"Flush first": {insert, encode(Flush), encode(Run(ask), Sync)},
	} {
		c, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
		c.Does(t, steps.insert)
		Must(t, other.Send(Query("SELECT 1")))
		l.Waiting(1)
		Must(t, c.Write(steps.first))
		l.Waiting(1) // This round trip lets the first part arrive by itself.
		Must(t, c.Write(steps.rest))
		if got, err := c.Answers(1); !strings.Contains(got, "D[t]") {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
		c.Terminate()
		_, err := other.Answers(1)
		Must(t, err)
	}
}

func TestLongStatementsDoNotHoldForLastvalForGood(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "10s"`)
	c, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	c.Does(t, "INSERT INTO a DEFAULT VALUES")
	Must(t, other.Send(Query("SELECT count(*) FROM a")))
	l.Waiting(1)
	for range 9 {
		c.Does(t, tooLongToRead("INSERT INTO a DEFAULT VALUES"))
	}
	got, err := other.Answers(1)
	Check(t, "the rows before the other client's turn", got, err, "T D[9] C[SELECT 1] Z[I]")
}

func TestLongStatementIsAnalysedWithoutRoomToKeepIt(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", fmt.Sprint("max_prepared_bytes = ", 16*MiB))
	idle, c := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	idle.Says(t, "1 Z[I]", Parse("", LongSelect(1, 2*MiB-1000)), Sync)
	seeded, err := c.Query("SELECT pg_backend_pid()")
	Must(t, err)
	_, err = c.Exchange(1, Script(Run(tooLongToRead("SELECT setseed(0.5)")), Sync)...)
	Must(t, err)
	c.Terminate()
	idle.Asks(t, "SELECT pg_backend_pid() = "+seeded, "f")
}

// The values of other clients are discarded after the transaction that pins this one.
func TestDiscardOfSequenceValuesSparesLongUnnamedStatement(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 50, "default_pool_size = 1", CatalogStaysKnown, `lastval_wait = "0s"`, fmt.Sprint("max_prepared_bytes = ", MiB))
	other, c := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(other)
	other.Does(t, "INSERT INTO a DEFAULT VALUES")
	c.Does(t, "BEGIN; SELECT pg_advisory_lock(1)")
	_, err := c.Exchange(1, Script(Parse("end", "COMMIT"), Parse("", LongSelect(7, 3*MiB)), RunNamed(""), RunNamed("end"), Sync)...)
	Must(t, err)
	for range 2 {
		got, err := c.Exchange(1, Script(RunNamed(""), Sync)...)
		if err != nil || !strings.Contains(got, "D[7") {
			t.Fatalf("got %q, %v; want the statement's row", got, err)
		}
	}
}
