package e2e

import (
	"strings"
	"testing"
)

// An error or a rollback undoes the same UNLISTENs as on a direct connection, and the client keeps its other channels.
func TestUnlistenBeforeARollback(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1")
	bystander := mustLogin(t, l.transaction())
	l.knowsCatalog(bystander) // Without the catalog, every transaction is checked for its channels anyway.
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
		want, err := l.listensTo(l.direct(), steps)
		must(t, err)
		got, err := l.listensTo(l.transaction(), steps)
		check(t, strings.Join(steps, ", "), got, err, want)
		bystander.asks(t, "SELECT count(*) FROM pg_listening_channels()", "0")
	}
}
