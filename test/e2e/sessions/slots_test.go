package sessions

import (
	"testing"

	. "fencepost/test/e2e"
)

const countOwnSlots = "SELECT count(*) FROM pg_replication_slots WHERE active_pid = pg_backend_pid()"

// Without a third argument, the copy of a temporary slot is temporary too, and belongs to the session that has made it.
func TestCopyOfATemporarySlotReachesNoOtherClient(t *testing.T) {
	t.Parallel()
	l, a, b := newSharedConnection(t, "", `CREATE FUNCTION copies(source name) RETURNS record SECURITY DEFINER LANGUAGE sql
		AS $$SELECT pg_copy_physical_replication_slot(source, source || '_copy')$$`)
	source := l.DB + "_source"
	MustLogin(t, l.Direct(), "user", "postgres").Does(t, "SELECT pg_create_physical_replication_slot('"+source+"', true, true)")
	a.Does(t, "SELECT copies('"+source+"')")
	Same(t, "pinned", isPinned(l, a, "session"), false)
	b.Asks(t, countOwnSlots, "0")
}

// DISCARD ALL does not drop a temporary slot. A client that reconnects could not make the slot again, and the server would keep its WAL.
func TestTemporarySlotEndsWithItsClient(t *testing.T) {
	t.Parallel()
	for _, isolation := range []string{"auto", "text"} {
		l := NewLab(t, "", "default_pool_size = 1", "session_isolation = '"+isolation+"'")
		call := "pg_create_physical_replication_slot('" + l.DB + "_' || pg_backend_pid(), true, true)"
		for _, at := range []Place{l.Session(), l.Transaction()} {
			for _, sql := range []string{"SELECT " + call, "SELECT * FROM pg_catalog." + call, "DO $$BEGIN PERFORM " + call + "; END$$"} {
				first := MustLogin(t, at, "user", "postgres")
				first.Does(t, sql)
				first.Terminate()
				next := MustLogin(t, at, "user", "postgres")
				got, err := next.Query(countOwnSlots)
				Check(t, isolation+", "+at.Name+": "+sql, got, err, "0")
				next.Terminate()
			}
		}
	}
}
