package sessions

import (
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// An error or a rollback undoes the same UNLISTENs as on a direct connection, and the client keeps its other channels.
func TestUnlistenBeforeARollback(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	bystander := MustLogin(t, l.Transaction())
	l.KnowsCatalog(bystander) // Without the catalog, every transaction is checked for its channels anyway.
	for _, steps := range [][]string{
		{"BEGIN", "UNLISTEN a", "SAVEPOINT s", "ROLLBACK TO s", "COMMIT"},
		{"BEGIN", "UNLISTEN a", "SAVEPOINT s", "UNLISTEN b", "SELECT 1/0", "ROLLBACK TO s", "COMMIT"},
		{"BEGIN", "SAVEPOINT s", "UNLISTEN *", "ROLLBACK TO s", "UNLISTEN b", "COMMIT"},
		{"BEGIN", "UNLISTEN *", "SAVEPOINT s", "ROLLBACK TO s", "ROLLBACK"},
		{"BEGIN", "UNLISTEN a", "COMMIT AND CHAIN", "UNLISTEN b", "ROLLBACK"},
		{"BEGIN; UNLISTEN a; COMMIT; SELECT 1/0; UNLISTEN b"},
		{"SELECT pg_advisory_lock(1)", "LISTEN c", "BEGIN", "UNLISTEN a", "SAVEPOINT s", "ROLLBACK TO s", "COMMIT", "SELECT pg_advisory_unlock(1)"},
	} {
		steps = append([]string{"LISTEN a; LISTEN b"}, steps...)
		want, err := listensTo(l, l.Direct(), steps)
		Must(t, err)
		got, err := listensTo(l, l.Transaction(), steps)
		Check(t, strings.Join(steps, ", "), got, err, want)
		bystander.Asks(t, "SELECT count(*) FROM pg_listening_channels()", "0")
	}
}
