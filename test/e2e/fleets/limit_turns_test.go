package fleets

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/poll"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

// In these tests, the clients that hold connections never let go. So a member that serves anybody else has got a place for that.

// pin opens transactions that stay open, and returns when each has a server connection.
func (l limited) pin(m *fleet.Member, database string, clients int) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), poll.Patience)
	defer cancel()
	for range clients {
		conn, err := m.Connect(ctx, database)
		Must(l.t, err)
		l.t.Cleanup(func() { writer.HangUp(conn) })
		_, err = conn.Exec(ctx, "BEGIN; SELECT 1")
		Must(l.t, err)
	}
}

// report starts clients whose statements wait for a lock until the test ends.
func (l limited) report(m *fleet.Member, clients int) {
	l.t.Helper()
	holder, err := l.Primary().Connect(l.t.Context(), fleet.Database)
	Must(l.t, err)
	_, err = holder.Exec(l.t.Context(), "CREATE TABLE reported (); COMMIT; BEGIN; LOCK reported")
	Must(l.t, err)
	read := func(ctx context.Context, conn *pgx.Conn, _ string, _ int) (port int, err error) {
		_, err = conn.Exec(ctx, "TABLE reported")
		return 0, err
	}
	group := new(writer.Group)
	for i := range clients {
		group.Start(writer.Client{Name: fmt.Sprint("report ", i), Connect: writer.To(namedURL(m)), Transaction: read,
			Pause: writer.Every(time.Second)})
	}
	l.t.Cleanup(group.End)
	l.t.Cleanup(func() { writer.HangUp(holder) })
}

// serves waits until each of the groups' clients has finished a transaction that began after this call.
func (l limited) serves(groups ...*writer.Group) {
	l.t.Helper()
	began := time.Now()
	for _, group := range groups {
		Must(l.t, group.Await(l.t.Context(), l.Primary().Port, began))
	}
	l.t.Log("all clients were served after", time.Since(began))
}

func TestFleetLimitLeavesAnIdleMemberRoomForASlowStatement(t *testing.T) {
	t.Parallel()
	l := startLimited(t, 3, serverLimit)
	server := l.count(l.Primary())
	busy, idle := l.Members[0], l.Members[1]
	l.report(busy, crowd)
	server.gives(mostOfLimit, busy)
	if !poll.Stays(time.Second, func() bool { return server.has(busy) <= mostOfLimit }) {
		t.Error("the reports have taken what the idle members should keep")
	}

	l.pin(idle, "transaction", 1)
	writes := l.load(idle, 2)
	l.serves(writes)
	l.endWithoutErrors(writes)
	server.stayedWithin(serverLimit, "reports and a slow statement")
}

// In one case the other members run the last release, which must make room too.
func TestFleetLimitGivesATurnToAMemberWithPinnedClients(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		pinned          int
		isBesideRelease bool
	}{
		"an equal share":                {pinned: serverLimit / 3},
		"more, beside the last release": {pinned: serverLimit / 2, isBesideRelease: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := fleet.Config{Members: 3, Fleet: patientJoin, Change: withLimit(serverLimit)}
			if c.isBesideRelease {
				program, _ := ReleasedProgram(t)
				config.Programs = []string{program, program}
			}
			l := limited{StartFleet(t, config), t}
			server := l.count(l.Primary())
			others, stuck := l.Members[:2], l.Members[2]
			l.pin(stuck, "session", c.pinned)
			loads := []*writer.Group{l.load(others[0], crowd), l.load(others[1], crowd)}
			server.gives((serverLimit-c.pinned)/2, others...)

			loads = append(loads, l.load(stuck, 2))
			l.serves(loads...)
			l.endWithoutErrors(loads...)
			server.stayedWithin(serverLimit, "a turn")
		})
	}
}

// The rest of the member's share is kept for quick transactions, and is of no use to its slow ones.
func TestFleetLimitGivesATurnBesideThePlacesForQuickTransactions(t *testing.T) {
	t.Parallel()
	const pinned = serverLimit/3 - 2
	l := limited{StartFleet(t, fleet.Config{Members: 3, Fleet: patientJoin, Change: withLimit(serverLimit), Lines: []string{"quick_pool_size = 2"}}), t}
	server := l.count(l.Primary())
	others, stuck := l.Members[:2], l.Members[2]
	l.pin(stuck, "transaction", pinned)
	loads := []*writer.Group{l.load(others[0], crowd), l.load(others[1], crowd)}
	server.gives(pinned, others...)

	loads = append(loads, l.load(stuck, 10))
	l.serves(loads[2])
	l.endWithoutErrors(loads...)
	server.stayedWithin(serverLimit, "a turn")
}

func TestFleetLimitKeepsNoLastPlaceForAMissingMember(t *testing.T) {
	t.Parallel()
	const limit = 30
	l := startLimited(t, 3, limit)
	server := l.count(l.Primary())
	first, second, third := l.Members[0], l.Members[1], l.Members[2]
	l.pin(first, "session", 18)
	l.pin(second, "session", 4)

	// The third is cut off and not killed, so that it stays missing whatever the others can learn from the server.
	Must(t, errors.Join(l.Net.Cut(third.Name, first.Name), l.Net.Cut(third.Name, second.Name)))
	missed(t, third, first, second)
	loads := []*writer.Group{l.load(first, 2), l.load(second, 2)}
	l.serves(loads...)
	l.endWithoutErrors(loads...)
	server.stayedWithin(limit, "a missing member")
}
