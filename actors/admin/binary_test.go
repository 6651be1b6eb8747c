package admin

import (
	"testing"

	"fencepost/actors/frontend/console"

	"github.com/jackc/pgx/v5/pgproto3"
)

// checkBinaryFormat fails if a driver that requests binary results could not get this answer. Every answer in this package's tests
// passes through it, so a value that does not fit its column's type fails the test that shows it.
func checkBinaryFormat(t *testing.T, answer []byte) {
	t.Helper()
	command := &console.Command{Kind: console.Execute, Formats: []int16{pgproto3.BinaryFormat}}
	if _, err := reshape(answer, command); err != nil {
		t.Errorf("the answer has no binary format: %v", err)
	}
}
