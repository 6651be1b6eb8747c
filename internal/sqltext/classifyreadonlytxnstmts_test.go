package sqltext

import (
	"slices"
	"testing"
)

func TestSteps(t *testing.T) {
	parameters := []string{1: "app.tenant", 2: "Transaction_Read_Only"}
	for text, want := range map[string][]StepKind{
		"; -- nothing": nil,
		"BEGIN READ ONLY; SET LOCAL ROLE a; (TABLE t); END":               {BeginStep, SetStep, ReadStep, EndStep},
		"SET a.b = 1; SET LOCAL seed = 1; SET LOCAL a.b = DEFAULT":        {OtherStep, OtherStep, OtherStep},
		"SET TRANSACTION READ ONLY; SET TRANSACTION READ WRITE":           {SetStep, OtherStep},
		"SET TRANSACTION SNAPSHOT 'a'; SET LOCAL NAMES 'SJIS'":            {OtherStep, OtherStep},
		"SAVEPOINT a; ROLLBACK TO a; COMMIT AND CHAIN":                    {OtherStep, OtherStep, OtherStep},
		`SET LOCAL a.b = '\'; SELECT 1`:                                   {OtherStep},
		"select set_config($1, $2, true), set_config('role', $1, 't')":    {SetConfigStep},
		"SELECT pg_catalog.set_config('a.b', $1::text, true) AS b":        {SetConfigStep},
		"SELECT set_config($2, 'off', true)":                              {ReadStep},
		"SELECT set_config('a.b', 'c', false)":                            {ReadStep},
		"SELECT set_config('a.b', (TABLE t), true)":                       {ReadStep},
		"SELECT set_config('a.b', 'c', true) FROM t":                      {ReadStep},
		"SELECT set_config('a.b', 'c', true), other.set_config('a', 'b')": {ReadStep},
	} {
		var got []StepKind
		l := NewLexer([]byte(text))
		for {
			step, found := l.NextReadOnlyTxnStep(func(n int) []byte { return []byte(parameters[n]) })
			if !found {
				break
			}
			got = append(got, step.Kind)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", text, got, want)
		}
	}
}

func TestMayNameTransactionTime(t *testing.T) {
	for text, want := range map[string]bool{"now": true, "'[Yesterday 10:00,)'": true, "\x00\x05today\x00": true, "unknown nowhere": false, "": false} {
		if MentionsRelativeTime([]byte(text)) != want {
			t.Errorf("%q: want %t", text, want)
		}
	}
}
