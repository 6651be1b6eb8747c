package pooling

import (
	"fmt"
	"testing"

	. "fencepost/test/e2e"
)

// These tests are about the places that a shared limit keeps for quick_pool_size.

const (
	sharedLimit = 10
	// ordinaryPlaces is what the limit leaves beside a quick_pool_size of 2.
	ordinaryPlaces = sharedLimit - 2
)

// limitedLab has pools that are larger than the limit of this name.
func limitedLab(t *testing.T, setting string, limit int) *Lab {
	l := NewLab(t, "18", fmt.Sprint(setting, " = ", limit), "quick_pool_size = 2", "event_loops = 2", patientQueue)
	l.SQL("CREATE TABLE hot AS SELECT 0 AS n", "CREATE TABLE calm AS SELECT 7 AS n", "GRANT ALL ON hot, calm TO PUBLIC")
	return l
}

func TestQuickTransactionsPassALockUnderALimit(t *testing.T) {
	t.Parallel()
	const blockedRead, clients = "SELECT n FROM hot", 15
	for _, setting := range []string{"max_server_connections", "max_db_connections", "max_user_connections"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			l := limitedLab(t, setting, sharedLimit)
			var blocked []*Raw
			for range clients {
				blocked = append(blocked, MustLogin(t, l.Transaction()))
			}
			blocker := MustLogin(t, l.Direct())
			blocker.Does(t, "BEGIN", "LOCK hot")
			for _, c := range blocked {
				Must(t, c.Send(Query(blockedRead)))
			}
			Await(t, "the lock has filled the pool", func() bool { return l.Backends("wait_event_type = 'Lock'") >= ordinaryPlaces })

			// The last two pools have no connection yet. With max_db_connections, only the one of the other user is under the same limit.
			for _, login := range []struct{ database, user string }{{"transaction", AnyUser}, {"statement", AnyUser}, {"transaction", AppUser}} {
				for range 2 { // They are on different event loops.
					c := MustLogin(t, l.Mode(login.database), "user", login.user)
					c.Asks(t, "SELECT 1", "1")
					c.Asks(t, otherRead, "7")
				}
			}
			Same(t, "blocked connections", l.Backends("wait_event_type = 'Lock'"), ordinaryPlaces)

			blocker.Does(t, "ROLLBACK")
			for _, c := range blocked {
				Must(t, c.Expect("T D[0] C[SELECT 1] Z[I]"))
			}
		})
	}
}

func TestSessionsUseTheWholeLimit(t *testing.T) {
	t.Parallel()
	l := limitedLab(t, "max_server_connections", sharedLimit)
	MustLogin(t, l.Transaction()).Asks(t, "SELECT 1", "1")
	for range sharedLimit {
		MustLogin(t, l.Session()).Asks(t, otherRead, "7")
	}
}

// One pinned client gets an extra connection on trial. The last place is left for all other work, whether that is quick or not.
func TestPinnedClientsLeaveAPlaceUnderALimit(t *testing.T) {
	t.Parallel()
	const pins = "SELECT pg_advisory_lock_shared(1)"
	l := limitedLab(t, "max_server_connections", sharedLimit)
	for range ordinaryPlaces + 1 {
		MustLogin(t, l.Transaction()).Does(t, pins)
	}
	Must(t, MustLogin(t, l.Transaction()).Send(Query(pins)))
	l.Waiting(1)
	c := MustLogin(t, l.Transaction())
	c.Asks(t, otherRead, "7")
	c.Does(t, "SELECT pg_sleep(0.15)", "BEGIN", lockedUpdate, "COMMIT")
}

// A migration holds a lock in one transaction, and works in a second one whose first statement tells nothing.
func TestMigrationUnderATinyLimit(t *testing.T) {
	t.Parallel()
	l := limitedLab(t, "max_server_connections", 2)
	MustLogin(t, l.Transaction()).Does(t, "BEGIN", "SELECT pg_advisory_xact_lock(1)")
	MustLogin(t, l.Transaction()).Does(t, "BEGIN", "SET LOCAL lock_timeout = '5s'", lockedUpdate, "COMMIT")
}
