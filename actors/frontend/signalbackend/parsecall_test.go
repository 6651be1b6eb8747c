package signalbackend

import (
	"testing"

	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

var isCall = map[string]bool{
	"SELECT pg_cancel_backend(20000000)":                                    true,
	`select * from "pg_catalog"."pg_cancel_backend" ( '20000000' ) done;;`:  true,
	"SELECT/**/PG_TERMINATE_BACKEND(20000000::bigint::int, 5::int8) AS day": true,
	"SELECT pg_cancel_backend(4194304)":                                     false,
	"SELECT pg_cancel_backend(4314967296)":                                  false,
	"SELECT pg_cancel_backend(20000000.0)":                                  false,
	"SELECT pg_cancel_backend(20000000 + 1)":                                false,
	"SELECT pg_cancel_backend(20000000, 1)":                                 false,
	"SELECT pg_cancel_backend(20000000) WHERE false":                        false,
	"SELECT pg_cancel_backend(20000000) ISNULL":                             false,
	"SELECT pg_cancel_backend(20000000); SELECT 1":                          false,
	"SELECT pg_cancel_backend(20000000) /*":                                 false,
	"SELECT public.pg_cancel_backend(20000000)":                             false,
	"SELECT pg_cancel_backend($1)":                                          false,
	"SELECT pg_cancel_backend(pg_backend_pid())":                            false,
	"SELECT pg_terminate_backend(20000000, '-1')":                           false,
	"SELECT pg_terminate_backend(20000000, NULL)":                           false,
	"SELECT pg_terminate_backend('":                                         false,
}

func FuzzCalls(f *testing.F) {
	for sql := range isCall {
		f.Add(sql)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		m, _ := request.FirstMessage(wire.AppendQuery(nil, sql))
		got := parseSignalStatement(m.SQLText()).bind(m) != nil
		if want, isListed := isCall[sql]; isListed && got != want {
			t.Errorf("%s: a call: %t", sql, got)
		}
		if got && !relay.MaySignalServerProcess(new(sqltext.SessionReportInterner).Analyze(m.SQLText())) {
			t.Errorf("%s: the session would not notice it", sql)
		}
	})
}

func TestDoubtfulTargetIsLeftAlone(t *testing.T) {
	for _, doubt := range []cancelkey.SignalResultFlags{cancelkey.Ambiguous, cancelkey.Denied, cancelkey.Unconfirmed} {
		if o := outcomeOf(cancelkey.SignalResult{Flags: cancelkey.Done | doubt, ClientTag: 7}, cancelkey.MinProcessID); o.targetTag != 0 || o.err == nil {
			t.Errorf("facts %b: %+v", doubt, o)
		}
	}
}
