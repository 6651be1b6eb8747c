package fleets

import (
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/fleet"
	. "fencepost/test/e2e"
)

func TestReconnectClients(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2})
	console := consoleOf(t, l.Members[0])
	client := func(database, sql string) *Raw {
		return holder(t, Place{Addr: l.Members[1].Addr, Database: database}, sql, "user", fleet.User)
	}
	pooled, err := l.Members[1].Connect(t.Context(), "transaction")
	Must(t, err)
	unchecked := client("transaction", "SELECT 2")
	locker, working := client("transaction", "SELECT pg_advisory_lock(1)"), client("transaction", "BEGIN")
	ofOtherDatabase := client("session", "SELECT 2")

	for _, wrong := range []string{"", "FLEET", "nowhere", "fencepost", "transaction -1", "transaction 3601 FLEET", "transaction 1 2"} {
		console.Says(t, "E[08P01] Z[I]", Query("RECONNECT_CLIENTS "+wrong))
	}

	// Until the time is over, only a check of an old connection fails. Connections are spared in their first second.
	console.Does(t, "RECONNECT_CLIENTS transaction 3600 FLEET")
	newer, connected := client("transaction", "SELECT 2"), time.Now()
	Await(t, "the newer connection is old enough", func() bool {
		for _, c := range []*Raw{newer, locker, working, ofOtherDatabase} {
			c.Does(t, "-- ping")
		}
		unchecked.Asks(t, "SELECT 1", "1")
		return time.Since(connected) > 1500*time.Millisecond
	})
	var refusal *pgconn.PgError
	Await(t, "a check fails", func() bool {
		return errors.As(pooled.Ping(t.Context()), &refusal)
	})
	Same(t, "the check's error", refusal.Severity+" "+refusal.Code, "FATAL 57P01")

	began := time.Now()
	console.Does(t, "RECONNECT_CLIENTS transaction 1 FLEET")
	newest := client("transaction", "SELECT 2")
	for _, c := range []*Raw{unchecked, newer, locker} {
		Should(t, c.Expect(Administrator))
		NotBefore(t, "the end of a session", began, time.Second)
	}
	working.Does(t, "COMMIT")
	Should(t, working.Expect(Administrator))
	newest.Asks(t, "SELECT 1", "1")

	console.Does(t, "RECONNECT_CLIENTS transaction 0 FLEET")
	newest.Says(t, Administrator, Query("SELECT 2"))
	ofOtherDatabase.Asks(t, "SELECT 1", "1")
}
