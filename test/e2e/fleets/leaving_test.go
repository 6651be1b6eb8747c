package fleets

import (
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// A member lingers only while its clients have somewhere to go, so a whole fleet stops promptly.
func TestLingerNeedsAReadyMember(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, Lines: []string{"drain_linger = '1h'"}})
	first, second := l.Members[0], l.Members[1]
	client, err := first.Connect(t.Context(), "transaction")
	Must(t, err)
	other, err := second.Connect(t.Context(), "transaction")
	Must(t, err)

	Must(t, first.Signal(syscall.SIGTERM))
	Await(t, "the first member lingers", func() bool { return strings.Contains(first.Log(), "lingering") })
	_, err = client.Exec(t.Context(), "SELECT 2")
	Must(t, err)

	Must(t, second.Signal(syscall.SIGTERM))
	Await(t, "both members end", func() bool { return !first.Running() && !second.Running() })
	Should(t, client.Close(t.Context()))
	Should(t, other.Close(t.Context()))
}

func holderAt(t *testing.T, m *fleet.Member, mode, sql string) *Raw {
	t.Helper()
	return holder(t, Place{Addr: m.Addr, Database: mode}, sql, "user", fleet.User)
}

func TestDrainWaitsForHolders(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 3, Lines: []string{"drain_timeout = '1h'", "event_loops = 1"}})
	rival := holderAt(t, l.Members[2], "transaction", "SELECT 2")
	for i, mode := range []string{"transaction", "session"} {
		m := l.Members[i]
		early, late := holderAt(t, m, mode, "SELECT pg_advisory_lock(1)"), holderAt(t, m, mode, "BEGIN")
		early.Says(t, "1 Z[I]", Parse("", "SELECT 7"), Sync)
		reader := holderAt(t, m, mode, "DECLARE c CURSOR WITH HOLD FOR SELECT generate_series(1, 9)")
		other := holderAt(t, m, mode, "CREATE TEMP TABLE mine ()")
		Must(t, m.Signal(syscall.SIGTERM))
		Must(t, other.Expect(Administrator), mode)

		reader.Asks(t, "FETCH c", "1")
		reader.Asks(t, "FETCH c", "2")
		reader.Does(t, "CLOSE c")
		Must(t, reader.Expect(Administrator), mode)

		early.Says(t, "2 D[7] C[SELECT 1] Z[I]", Bind("", ""), Execute("", 0), Sync)
		late.Does(t, "SELECT pg_advisory_lock_shared(2)", "COMMIT")
		rival.Asks(t, "SELECT pg_try_advisory_xact_lock(1) OR pg_try_advisory_xact_lock(2)", "f")
		for _, c := range []*Raw{early, late} {
			c.Does(t, "SELECT 1", "BEGIN", "COMMIT", "SELECT pg_advisory_unlock_all()")
			Must(t, c.Expect(Administrator), mode)
		}
		Await(t, "the member ends", func() bool { return !m.Running() })
	}
}

func portIsClosed(m *fleet.Member) bool {
	c, err := net.Dial("tcp", m.Addr)
	if err == nil {
		c.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// A member that waits for a lock sends new clients away just as long as another member is ready, in the linger and in the drain.
func TestLeavingMemberFollowsItsNeighbour(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		settings   []string
		closesPort bool
	}{
		"closed port": {[]string{"drain_linger = '1h'", "drain_close_port = true"}, true},
		"57P03":       {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := StartFleet(t, fleet.Config{Members: 2, Lines: append(c.settings, "drain_timeout = '1h'", "so_reuseport = false")})
			leaving, neighbour := l.Members[0], l.Members[1]
			login := func() string { return servedBy(t, urlOf("transaction", leaving)) }
			sendsClientsAway := func() bool {
				if c.closesPort {
					return portIsClosed(leaving) && !isReady(t, leaving)
				}
				return strings.Contains(login(), "57P03") && !isReady(t, leaving)
			}
			migration := holderAt(t, leaving, "transaction", "SELECT pg_advisory_lock(1)")
			Must(t, leaving.Signal(syscall.SIGTERM))
			Await(t, "it sends clients away", sendsClientsAway)

			Must(t, neighbour.Stop())
			Await(t, "it takes logins again", func() bool { return login() == leaving.Addr && isReady(t, leaving) })
			pooled, err := leaving.Connect(t.Context(), "transaction")
			Must(t, err)
			Same(t, "pings pass", poll.Stays(1500*time.Millisecond, func() bool { return pooled.Ping(t.Context()) == nil }), true)

			Must(t, neighbour.Start(t.Context()))
			Await(t, "it sends clients away again", sendsClientsAway)
			Await(t, "a ping fails", func() bool { return pooled.Ping(t.Context()) != nil })
			migration.Asks(t, "SELECT pg_advisory_unlock(1)", "t")
			migration.Terminate()
			Await(t, "it ends", func() bool { return !leaving.Running() })
		})
	}
}

// A load balancer would otherwise have no member left.
func TestMembersThatStopTogetherStayReady(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, Lines: []string{"drain_grace = '1h'", "drain_timeout = '1h'"}})
	first, second := l.Members[0], l.Members[1]
	Must(t, first.Signal(syscall.SIGTERM))
	awaitReadiness(t, first, false, "its signal")
	Must(t, second.Signal(syscall.SIGTERM))
	for _, m := range l.Members {
		awaitReadiness(t, m, true, "both signals")
		Same(t, "a client's member", servedBy(t, urlOf("transaction", m)), m.Addr)
	}
}
