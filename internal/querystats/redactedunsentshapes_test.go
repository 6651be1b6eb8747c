package querystats

import (
	"fmt"
	"hash/maphash"
	"strings"
	"testing"

	"fencepost/internal/wire"
)

func TestPendingHidesWhatMayBeASecret(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]string{
		"UPDATE t SET a = 'secret'":           "update t set a = ?",
		"/* secret */ CALL p(1)":              "call p(?)",
		"CREATE USER u IDENTIFIED BY secret":  "create",
		"COPY (secret)":                       "copy",
		"SELECT 1; ALTER ROLE u WITH secret":  "select ?; alter",
		"BEGIN secret; DELETE FROM t; secret": "begin; delete from t",
		"secret":                              "",
		"selectsecret":                        "",
		"(secret)":                            "",
		"":                                    "",
	} {
		got := UnsentShapeText(wire.AppendQuery(nil, sql), nil)
		if got != want {
			t.Errorf("%s: got %q, want %q", sql, got, want)
		}
	}
}

func TestRefusedCommandLeavesNoSecret(t *testing.T) {
	table := ShapeTable{Seed: maphash.MakeSeed()}
	for _, sql := range []string{"ALTER ROLE u WITH secret", "BEGIN; DELETE FROM orders"} {
		var lease LeaseTracker
		lease.BeginLease(0, 0)
		lease.BeginRequest(&table, 0)
		body := []byte(sql + "\x00")
		lease.RecordSentFragment(&wire.Fragment{Type: wire.MsgQuery, First: true, Last: true, Len: len(body), Body: body}, nil)
		lease.RedactUnsentStatements()
		lease.EndLease(0)
	}
	rows := fmt.Sprint(table.Rows(false))
	if strings.Contains(rows, "secret") || !strings.Contains(rows, "delete from orders") {
		t.Error(rows)
	}
}
