package fleets

import (
	"slices"
	"testing"

	"fencepost/soak/fleet"
	. "fencepost/test/e2e"
)

// The lock first takes all that one member can get. When it blocks the clients of a second member too, the first is above its share.
func TestFleetLimitKeepsPlacesForQuickTransactions(t *testing.T) {
	t.Parallel()
	const limit, mostOfIt = 30, 24
	config := fleet.Config{Members: 3, Fleet: patientJoin, Change: withLimit(limit), Lines: []string{"quick_pool_size = 2", "event_loops = 2"}}
	l := limited{StartFleet(t, config), t}
	primary := l.Primary()
	Must(t, primary.ExecIn(t.Context(), fleet.Database, "CREATE TABLE hot AS SELECT 0 AS n", "GRANT ALL ON hot TO PUBLIC"))
	login := func(m *fleet.Member, database string) *Raw {
		return MustLogin(t, Place{Addr: m.Addr, Database: database}, "user", fleet.User, "application_name", m.Name)
	}
	block := func(m *fleet.Member) (clients []*Raw) {
		for range crowd {
			clients = append(clients, login(m, "transaction"))
		}
		for _, c := range clients {
			Must(t, c.Send(Query("SELECT n FROM hot")))
		}
		return clients
	}
	quickClientsPass := func(m *fleet.Member) {
		for range 2 { // They are on different event loops.
			c := login(m, "transaction")
			c.Asks(t, "SELECT 1", "1")
			c.Asks(t, "SELECT count(*) FROM written", "0")
		}
	}
	blocker := MustLogin(t, Place{Addr: primary.Addr(), Database: fleet.Database}, "user", "postgres")
	blocker.Does(t, "BEGIN", "LOCK hot")
	server := l.count(primary)
	first, second, third := l.Members[0], l.Members[1], l.Members[2]

	blocked := block(first)
	server.gives(mostOfIt, first)
	quickClientsPass(first)

	blocked = append(blocked, block(second)...)
	server.gives(1, second)
	Await(t, "the first member knows the demand of the second", func() bool {
		rows, err := first.Fleet(t.Context())
		Must(t, err)
		return slices.ContainsFunc(rows, func(row map[string]string) bool {
			return row["member"] == second.Name && Atoi(t, row["demand"]) >= crowd
		})
	})
	quickClientsPass(first)
	quickClientsPass(second)
	quickClientsPass(third)
	login(first, "session").Asks(t, "SELECT 1", "1")

	blocker.Does(t, "ROLLBACK")
	for _, c := range blocked {
		Must(t, c.Expect("T D[0] C[SELECT 1] Z[I]"))
	}
	server.stayedWithin(limit, "a lock")
}
