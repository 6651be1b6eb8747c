package cancel

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// In session mode, Fencepost must work out from the messages and their answers whether a name stands for a call.

// sendsAndIgnores sends messages that get this many ReadyForQuery.
func sendsAndIgnores(t *testing.T, c *Raw, requests int, messages ...any) {
	t.Helper()
	_, err := c.Exchange(requests, Script(messages...)...)
	Must(t, err)
}

func TestNameThatSQLHasTakenMakesNoSignal(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	const prepare = "PREPARE s(int) AS SELECT $1::int < 0"
	call, wrong := Parse("s", "SELECT pg_terminate_backend($1)"), Parse("", "wrong")
	for name, requests := range map[string][]any{
		"a Close before an error":    {Script(call, Sync), Script(CloseStatement("s"), wrong, Sync), Query(prepare)},
		"a skipped Parse":            {Query(prepare), Script(wrong, call, Sync), Query("")},
		"DEALLOCATE ALL":             {Script(call, Sync), Query("DEALLOCATE ALL"), Query(prepare)},
		"DEALLOCATE in one Query":    {Script(call, Sync), Query("DEALLOCATE s; " + prepare), Query("")},
		"DEALLOCATE in one DO block": {Script(call, Sync), Query("DO $$BEGIN EXECUTE 'DEALLOCATE s'; END$$"), Query(prepare)},
	} {
		t.Run(name, func(t *testing.T) {
			for _, isOnePipeline := range []bool{false, true} {
				target, c := MustLogin(t, l.Transaction()), MustLogin(t, l.Session())
				c.Does(t, "SELECT 1")
				if isOnePipeline {
					sendsAndIgnores(t, c, len(requests), requests...)
				} else {
					for _, request := range requests {
						sendsAndIgnores(t, c, 1, request)
					}
				}
				c.Says(t, "2 D[f] C[SELECT 1] Z[I]", Bind("", "s", fmt.Sprint(target.PID)), Execute("", 0), Sync)
				target.Asks(t, "SELECT 1", "1")
				c.Terminate()
			}
		})
	}
}

func TestNameThatWasFreedUnseenMakesNoSignal(t *testing.T) {
	t.Parallel()
	const prepare = "PREPARE s(int) AS SELECT $1::int < 0"
	for _, version := range Versions(t, "12", "15", "18", "19") {
		l := NewLab(t, version)
		l.SQL("CREATE FUNCTION run(sql text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE sql; END$$")
		for _, at := range []Place{l.Direct(), l.Session()} {
			for _, reuse := range []string{prepare, "SELECT run('" + prepare + "')"} {
				target, c := MustLogin(t, at), MustLogin(t, at)
				c.Does(t, "SELECT 1")
				c.Says(t, "1 Z[I]", Parse("s", "SELECT pg_terminate_backend($1)"), Sync)
				c.Does(t, "SELECT run('DEALLOCATE s')", reuse)
				c.Says(t, "2 D[f] C[SELECT 1] Z[I]", Once("s", fmt.Sprint(target.PID))...)
				target.Asks(t, "SELECT 1", "1")
			}
		}
	}
}

func TestPreparedSignalIsRemembered(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	target := MustLogin(t, l.Transaction())
	var crowd []any
	for i := range 2100 {
		crowd = append(crowd, Parse(fmt.Sprint("other", i), "SELECT 1"))
	}
	many, do := Script(Script(crowd...), Sync), Query("DO $$BEGIN END$$")
	named, unnamed := Parse("s", cancelByID), Parse("", cancelByID)
	for name, test := range map[string]struct {
		statement string
		requests  []any
	}{
		"unnamed after many":   {"", []any{many, Script(unnamed, Sync)}},
		"named after many":     {"s", []any{many, Script(named, Sync)}},
		"long after many":      {"s", []any{many, Script(Parse("s", cancelByID+strings.Repeat(" ", 300)), Sync)}},
		"a failed Bind":        {"", []any{Script(unnamed, Bind("", "", "x"), Sync)}},
		"a failed Bind and DO": {"s", []any{do, Script(named, Bind("", "s", "x"), Sync), do}},
		"parsed twice":         {"s", []any{Script(named, Sync), Script(named, Sync)}},
		"DO and PREPARE":       {"s", []any{Script(named, Sync), do, Query("PREPARE other AS SELECT 1")}},
	} {
		t.Run(name, func(t *testing.T) {
			c := MustLogin(t, l.Session())
			defer c.Terminate()
			c.Does(t, "SELECT 1")
			for _, request := range test.requests {
				sendsAndIgnores(t, c, 1, request)
			}
			c.Says(t, "2 D[t] C[SELECT 1] Z[I]", Bind("", test.statement, fmt.Sprint(target.PID)), Execute("", 0), Sync)
		})
	}
}
