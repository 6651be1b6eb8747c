package e2e

import (
	"fmt"
	"strings"
	"testing"

	soakraw "fencepost/soak/raw"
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
				l := newNumbersLab(t, 50, "default_pool_size = 1", catalogStaysKnown, `lastval_wait = "0s"`, fmt.Sprint("max_prepared_bytes = ", mib))
				other, c := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
				l.knowsCatalog(other)
				other.does(t, "INSERT INTO a DEFAULT VALUES")
				c.does(t, before)
				request := script(run(sql), sync_)
				if isQuery {
					request = script(query(sql))
				}
				got, err := c.exchange(1, request...)
				mayEndSession := isQuery && before == "BEGIN"
				hasEnded := err != nil || strings.HasSuffix(got, "EOF")
				wasRefused := strings.Contains(got, "55000") && !hasEnded || mayEndSession && hasEnded
				if !wasRefused || strings.Contains(got, "D[") {
					t.Errorf("got %q, %v; want 55000", got, err)
				}
				c.close()
				other.asks(t, "SELECT 0", "0")
			})
		}
	}
}

func TestLastvalInRequestsThatCannotBeReadAhead(t *testing.T) {
	t.Parallel()
	l := newNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "10s"`)
	const insert, ask = "INSERT INTO a DEFAULT VALUES", "SELECT lastval() > 0"
	encode := func(parts ...any) []byte {
		encoded, err := soakraw.Encode(script(parts...)...)
		must(t, err)
		return encoded
	}
	for name, steps := range map[string]struct {
		insert      string
		first, rest []byte
	}{
		"long INSERT": {tooLongToRead(insert), nil, encode(query(ask))},
		"long Query":  {insert, nil, encode(query(tooLongToRead(ask)))},
		"Parse alone": {insert, encode(parse("", ask+strings.Repeat(" ", 9<<10))), encode(runNamed(""), sync_)},
		"Flush first": {insert, encode(flush), encode(run(ask), sync_)},
	} {
		c, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
		c.does(t, steps.insert)
		must(t, other.send(query("SELECT 1")))
		l.waiting(1)
		must(t, c.write(steps.first))
		l.waiting(1) // This round trip lets the first part arrive by itself.
		must(t, c.write(steps.rest))
		if got, err := c.answers(1); !strings.Contains(got, "D[t]") {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
		c.close()
		_, err := other.answers(1)
		must(t, err)
	}
}

func TestLongStatementsDoNotHoldForLastvalForGood(t *testing.T) {
	t.Parallel()
	l := newNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "10s"`)
	c, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	c.does(t, "INSERT INTO a DEFAULT VALUES")
	must(t, other.send(query("SELECT count(*) FROM a")))
	l.waiting(1)
	for range 9 {
		c.does(t, tooLongToRead("INSERT INTO a DEFAULT VALUES"))
	}
	got, err := other.answers(1)
	check(t, "the rows before the other client's turn", got, err, "T D[9] C[SELECT 1] Z[I]")
}

func TestLongStatementIsAnalysedWithoutRoomToKeepIt(t *testing.T) {
	t.Parallel()
	l := newLab(t, "", "default_pool_size = 1", fmt.Sprint("max_prepared_bytes = ", 16*mib))
	idle, c := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	idle.says(t, "1 Z[I]", parse("", longSelect(1, 2*mib-1000)), sync_)
	seeded, err := c.query("SELECT pg_backend_pid()")
	must(t, err)
	_, err = c.exchange(1, script(run(tooLongToRead("SELECT setseed(0.5)")), sync_)...)
	must(t, err)
	c.close()
	idle.asks(t, "SELECT pg_backend_pid() = "+seeded, "f")
}
