package recovery

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// sendCut sends the messages without their last bytes, which it returns.
func sendCut(t *testing.T, c *Raw, missing int, messages []pgproto3.FrontendMessage) []byte {
	var out []byte
	for _, m := range messages {
		var err error
		out, err = m.Encode(out)
		Must(t, err)
	}
	Must(t, c.Write(out[:len(out)-missing]))
	return out[len(out)-missing:]
}

func TestLossOfARequestThatRanNothing(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	l.SQL("CREATE TABLE w (a text)", "GRANT ALL ON w TO PUBLIC",
		"CREATE FUNCTION stuck() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE ''; PERFORM pg_sleep(60); RETURN 1; END$$")
	describe := Script(Parse("s", "INSERT INTO w VALUES ($1)"), DescribeStatement("s"), Flush)
	var checks []func()
	for name, c := range map[string]struct {
		send          []pgproto3.FrontendMessage
		missing       int
		answers, want string
	}{
		"described":         {describe, 0, "1 t n", "08006"},
		"long":              {Script(Parse("", LongSelect(1, 2<<20)), Flush), 0, "1", "08006"},
		"after a write":     {Script(Query("DELETE FROM w"), describe), 0, "C[DELETE 0] Z[I] 1 t n", "08006"},
		"half a Bind":       {Script(describe, Bind("", "s", "value")), 4, "1 t n", "08006"},
		"a prepared COMMIT": {Script(Query("BEGIN"), Parse("", "COMMIT"), Flush), 0, "C[BEGIN] Z[T] 1", "57P01"},
		"a Bind runs code":  {Script(Parse("", "SELECT stuck()"), Bind("", ""), Sync), 0, "1 N[]", "08007"},
		"after an Execute":  {Script(Query(""), Run("DELETE FROM w"), describe), 0, "I Z[I] 1 2 C[DELETE 0] 1 t n", "08007"},
	} {
		for _, at := range []Place{l.Transaction(), l.Session()} {
			client := MustLogin(t, at)
			sendCut(t, client, c.missing, c.send)
			Must(t, client.Expect(c.answers), name)
			checks = append(checks, func() { Should(t, client.Expect("E["+c.want+"]"), name, at.Name) })
		}
	}
	l.Terminate()
	for _, check := range checks {
		check()
	}
}

func TestSilenceInsideARequestIsIdle(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", `idle_transaction_timeout = "1h"`)
	l.SQL("CREATE TABLE w (a text)", "GRANT ALL ON w TO PUBLIC")
	parse, bind, execute := Parse("", "INSERT INTO w VALUES ($1)"), Bind("", "", "value"), Execute("", 0)
	var checks []func()
	for name, c := range map[string]struct {
		send    []pgproto3.FrontendMessage
		missing int
	}{
		"Parse":              {Script(parse), 0},
		"Describe":           {Script(Parse("s", "TABLE w"), DescribeStatement("s")), 0},
		"Bind":               {Script(parse, Flush, bind), 0},
		"Execute":            {Script(parse, bind, execute), 0},
		"half a Bind":        {Script(parse, bind), 4},
		"half an Execute":    {Script(parse, bind, execute), 2},
		"half a second Bind": {Script(parse, bind, execute, bind), 4},
		"half a Sync":        {Script(parse, bind, execute, Sync), 2},
	} {
		for _, at := range []Place{l.Transaction(), l.Session()} {
			client := MustLogin(t, at)
			sendCut(t, client, c.missing, c.send)
			checks = append(checks, func() {
				got, err := client.Answers(-1)
				Must(t, err, name)
				Same(t, name+": "+got, strings.HasSuffix(got, "E[25P03] EOF"), true)
			})
		}
	}
	l.Set(`idle_transaction_timeout = "200ms"`)
	for _, check := range checks {
		check()
	}
	l.SQL("BEGIN; LOCK w; COMMIT")
	Same(t, "rows", l.Value("SELECT count(*)::text FROM w"), "0")
}

func TestWorkInsideARequestIsNotIdle(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", `idle_transaction_timeout = "1h"`)
	l.SQL("CREATE TABLE w (a text)", "CREATE TABLE locked ()", "GRANT ALL ON w, locked TO PUBLIC")
	locker := MustLogin(t, l.Direct())
	locker.Does(t, "BEGIN", "LOCK locked")
	const copyIn, copied = "COPY w FROM STDIN", "C[COPY 1] Z[I]"
	blocked := Run("DO 'BEGIN PERFORM FROM locked; END'")
	var checks []func()
	for name, c := range map[string]struct {
		send []pgproto3.FrontendMessage
		// late is how many of the last bytes are sent after the pause. Sync and CopyDone have five each.
		late int
		want string
	}{
		"a blocked Parse":       {Script(Parse("", "TABLE locked"), Sync), 5, "1 Z[I]"},
		"a blocked Execute":     {Script(blocked, Sync), 5, "C[DO] Z[I]"},
		"half a Bind after it":  {Script(blocked, Bind("", ""), Sync), 6, "C[DO] 2 Z[I]"},
		"an unread result":      {Script(Run("SELECT repeat('x', 1 << 20) FROM generate_series(1, 32)"), Sync), 5, "C[SELECT 32] Z[I]"},
		"half a Query":          {Script(Query(LongSelect(1, 2<<20))), 5, "C[SELECT 1] Z[I]"},
		"COPY":                  {Script(Query(copyIn), CopyData("a"), CopyDone), 5, copied},
		"COPY in a transaction": {Script(Query("BEGIN;"+copyIn), CopyData("a"), CopyDone), 5, "C[COPY 1] Z[T]"},
		"COPY by Execute":       {Script(Run(copyIn), CopyData("a"), CopyDone, Sync), 10, copied},
		"half a CopyData":       {Script(Run(copyIn), CopyData("abc"), CopyDone, Sync), 12, copied},
	} {
		for _, at := range []Place{l.Transaction(), l.Session()} {
			client := MustLogin(t, at)
			rest := sendCut(t, client, c.late, c.send)
			checks = append(checks, func() {
				Should(t, client.Write(rest), name, at.Name)
				got, err := client.Answers(1)
				Should(t, err, name, at.Name)
				if !strings.HasSuffix(got, c.want) {
					t.Errorf("%s, %s: got %s, want it to end with %s", name, at.Name, Short(got), c.want)
				}
			})
		}
	}
	l.Set(`idle_transaction_timeout = "200ms"`)
	// Clients that fall silent later are ended meanwhile, so the others have paused for long enough.
	for range 2 {
		MustLogin(t, l.Transaction()).Says(t, "1 E[25P03] EOF", Parse("", "TABLE w"))
	}
	l.Set(`idle_transaction_timeout = "1h"`)
	locker.Does(t, "COMMIT")
	for _, check := range checks {
		check()
	}
}
