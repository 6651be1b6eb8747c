package queries

import (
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
		got := Pending(wire.AppendQuery(nil, sql), nil)
		if got != want {
			t.Errorf("%s: got %q, want %q", sql, got, want)
		}
	}
}
