package statements

import (
	"testing"

	. "fencepost/test/e2e"
)

// A repeated read replaces the unnamed statement. A RESET that was parsed before it must have no effect.
func TestRepeatedReadReplacesAParsedReset(t *testing.T) {
	t.Parallel()
	const read = "SELECT 1"
	l := NewLab(t, "18", "default_pool_size = 1", CatalogStaysKnown, PrepareUnnamed)
	c := MustLogin(t, l.Transaction(), "options", "-c work_mem=5MB")
	c.Does(t, "SET work_mem = '6MB'")
	warm(c, t, read)

	c.Says(t, "1 Z[I]", Parse("", "RESET work_mem"), Sync)
	c.Says(t, "1 2 T D[1] C[SELECT 1] Z[I]", UnnamedRequest(read)...)
	c.Says(t, "2 D[1] C[SELECT 1] Z[I]", Bind("", ""), Execute("", 0), Sync)
	c.Asks(t, "SHOW work_mem", "6MB")
}

// A read needs no receipt, so resolve_commits does not take the saving of prepare_unnamed away.
func TestRepeatedReadIsReusedWithResolveCommits(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", CatalogStaysKnown, PrepareUnnamed, "resolve_commits = true")
	l.SQL("CREATE TABLE t AS SELECT 1 AS n", "GRANT ALL ON t TO PUBLIC")
	c := MustLogin(t, l.Transaction())
	warm(c, t, "TABLE t")
	c.Says(t, "1 2 T D[1] C[SELECT 1] Z[I]", UnnamedRequest("TABLE t")...)
}

func TestListenerRepeatsARead(t *testing.T) {
	t.Parallel()
	const read = "SELECT 1"
	l := NewLab(t, "18", "default_pool_size = 1", CatalogStaysKnown, PrepareUnnamed)
	c := MustLogin(t, l.Transaction())
	warm(c, t, read)
	c.Does(t, "LISTEN news", AfterHandover)

	c.Says(t, "1 Z[I]", Parse("", "UNLISTEN news"), Sync)
	for range 3 {
		c.Says(t, "1 2 T D[1] C[SELECT 1] Z[I]", UnnamedRequest(read)...)
	}
	l.SQL("NOTIFY news, 'still heard'")
	Must(t, c.Expect("A[news|still heard]"))
}
