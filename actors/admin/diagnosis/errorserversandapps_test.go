package diagnosis

import (
	"fmt"
	"testing"

	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

func TestAServersErrorIsNamedAtOtherMembersWithoutItsWords(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ code, message, name, step string }{
		{"40001", "canceling statement due to conflict with recovery", "(a recovery conflict", "hot_standby_feedback"},
		{"40001", "could not serialize access", "(a serialization failure)", "!standby"},
		{"40001", "Konflikt mit der Wiederherstellung", "or a recovery conflict", "If the server is a standby"},
		{"40P01", "deadlock detected", "a deadlock", "same order"},
		{"57014", "canceling statement due to statement timeout", "statement_timeout", "EXPLAIN"},
		{"53200", "out of shared memory", "lock table", "pg_locks"},
		{"2200H", "nextval: reached maximum value", "exhausted sequence", "ALTER SEQUENCE"},
		{"23514", "new row violates check constraint", "violated constraint", "its input"},
		{"ZZ123", "", "class ZZ", "server's log"},
	} {
		var log senterrors.Log
		to := senterrors.Recipient{User: "app", Database: "shop", Shard: "main"}
		for range minRoutineErrorCount {
			log.AddFailingStatement(to, pgerr.OriginConnection{Host: "db2:5432", Application: "reports", ServerCode: c.code}, "select secret", c.message+" secret")
		}
		ill := fleetSeenBy(2, 3, nil)
		ill.Errors = log.Recent()
		summary := SummarizeForFleet(ill)
		has(t, string(summary.Encode()), "!secret")
		f := Diagnose(fleetSeenBy(1, 3, map[int]MemberSummary{2: summary})).Findings[0]
		has(t, f.Headline, c.name)
		has(t, f.Steps[0], c.step)
		has(t, fmt.Sprint(f.Facts, f.Steps), "db2:5432", `"reports"`, "fencepost explain on member m02")
	}
}
