package recovery

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// sendCut sends the messages without their last bytes.
func sendCut(t *testing.T, c *Raw, missing int, messages []pgproto3.FrontendMessage) {
	var out []byte
	for _, m := range messages {
		var err error
		out, err = m.Encode(out)
		Must(t, err)
	}
	Must(t, c.Write(out[:len(out)-missing]))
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
		"COPY":               {Script(Run("COPY w FROM STDIN"), CopyData("a\n")), 0},
	} {
		for _, at := range []Place{l.Transaction(), l.Session()} {
			client := MustLogin(t, at)
			if name == "COPY" {
				client.Does(t, "BEGIN")
			}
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
	l := NewLab(t, "", `idle_transaction_timeout = "3s"`)
	l.SQL("CREATE TABLE w (a text)", "CREATE TABLE locked ()", "GRANT ALL ON w, locked TO PUBLIC")
	locker := MustLogin(t, l.Direct())
	locker.Does(t, "BEGIN", "LOCK locked")
	parsing, running, copying := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	Must(t, parsing.Send(Parse("", "TABLE locked")))
	sendCut(t, running, 1, Script(Run("DO 'BEGIN PERFORM FROM locked; END'"), Bind("", "")))
	Must(t, copying.Hold(Conversation{Says("COPY w FROM STDIN", "G")}))
	Same(t, "the COPY goes on", poll.Stays(5*time.Second, func() bool { return copying.Send(CopyData("a")) == nil }), true)
	copying.Says(t, "C[COPY 1] Z[I]", CopyDone)
	locker.Does(t, "COMMIT")
	parsing.Says(t, "1 Z[I]", Sync)
	Must(t, running.Write([]byte{0}))
	running.Says(t, "1 2 C[DO] 2 Z[I]", Sync)
}
