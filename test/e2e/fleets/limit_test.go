package fleets

import (
	"errors"
	"fmt"
	"testing"

	"fencepost/soak/fleet"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

func TestFleetLimitWhileMembersComeAndGo(t *testing.T) {
	t.Parallel()
	l := startLimited(t, 8, serverLimit)
	for _, m := range l.Members[3:] {
		Must(t, m.Stop())
	}
	server := l.count(l.Primary())

	first := l.load(l.Members[0], crowd)
	server.gives(mostOfLimit, l.Members[0])
	l.endWithoutErrors(first)
	loads := []*writer.Group{l.load(l.Members[1], crowd)}
	server.gives(mostOfLimit, l.Members[1])
	server.stayedWithin(serverLimit, "the load moves")

	for _, m := range l.Members[3:] {
		Must(t, m.Start(t.Context()))
		loads = append(loads, l.load(m, 6))
	}
	server.gives(serverLimit/8, l.Members[3:]...)
	server.stayedWithin(serverLimit, "from 3 members to 8")

	l.endWithoutErrors(loads...)
}

func TestFleetLimitInRestartsAndAFailover(t *testing.T) {
	t.Parallel()
	l := startLimited(t, 3, serverLimit)
	server, standby := l.count(l.Primary()), l.count(l.Servers[1])
	for _, m := range l.Members {
		l.load(m, crowd)
	}
	for _, m := range l.Members {
		server.gives(serverLimit/3, l.Members...)
		Must(t, m.Stop())
		server.await("the others have taken its share", func() bool { return server.byMember[m.Name] == 0 && server.pooled == serverLimit })
		Must(t, m.Start(t.Context()))
	}
	server.gives(serverLimit/3, l.Members...)
	server.stayedWithin(serverLimit, "a rolling restart")

	Must(t, l.Servers[1].Promote(t.Context()))
	standby.gives(serverLimit/3, l.Members...)
	standby.stayedWithin(serverLimit, "a failover")
}

func TestFleetLimitWithAMissingMember(t *testing.T) {
	t.Parallel()
	l := startLimited(t, 3, serverLimit)
	server := l.count(l.Primary())
	first, second, third := l.Members[0], l.Members[1], l.Members[2]
	const twoShares = serverLimit*2/3 - quarter

	cutOff := l.load(first, crowd)
	server.gives(mostOfLimit, first)
	Must(t, errors.Join(l.Net.Cut(first.Name, second.Name), l.Net.Cut(first.Name, third.Name)))
	l.load(second, crowd)
	server.gives(twoShares, second)
	server.gives(serverLimit/3, first)
	l.endWithoutErrors(cutOff)
	Must(t, l.Net.HealAll())
	server.gives(mostOfLimit, second)
	server.stayedWithin(serverLimit, "a partition")

	Must(t, second.Kill())
	survivor := l.load(third, crowd)
	t.Log("a survivor has its share after", server.gives(twoShares, third))
	Must(t, second.Start(t.Context()))
	server.gives(serverLimit/2-1, second)
	server.stayedWithin(serverLimit, "kill -9")
	l.endWithoutErrors(survivor)
}

// Without the setting the same load exceeds the limit, which is the control of these tests.
func TestFleetLimitIsReloaded(t *testing.T) {
	t.Parallel()
	l := startLimited(t, 3, 0)
	server := l.count(l.Primary())
	clients := l.load(l.Members[0], crowd)
	server.gives(crowd, l.Members[0])
	for _, step := range []struct{ limit, want int }{{serverLimit, mostOfLimit}, {2, 1}, {0, crowd}} {
		l.reload(step.limit)
		server.await(fmt.Sprintf("%+v", step), func() bool { return server.pooled == step.want })
	}
	l.endWithoutErrors(clients)
}

// The idle member gets a place for its listener, and keeps its quarter for queries.
func TestFleetLimitMakesRoomForAListener(t *testing.T) {
	t.Parallel()
	l := startLimited(t, 3, serverLimit)
	server := l.count(l.Primary())
	l.load(l.Members[0], crowd)
	server.gives(mostOfLimit, l.Members[0])
	worker, err := l.Members[1].Connect(t.Context(), "transaction")
	Must(t, err)
	defer writer.HangUp(worker)
	for _, sql := range []string{"LISTEN jobs", "NOTIFY jobs"} {
		_, err = worker.Exec(t.Context(), sql)
		Must(t, err, sql)
	}
	server.await("the busy member has made room", func() bool { return server.byMember[l.Members[0].Name] < mostOfLimit })
	server.stayedWithin(serverLimit, "a listener")
}

func TestFleetLimitIsSharedWithTheLastRelease(t *testing.T) {
	t.Parallel()
	program, _ := ReleasedProgram(t)
	l := limited{StartFleet(t, fleet.Config{Programs: []string{program}, Change: withLimit(serverLimit)}), t}
	server := l.count(l.Primary())
	released, today := l.Members[0], l.Members[1]
	for _, m := range []*fleet.Member{released, today} {
		clients := l.load(m, crowd)
		server.gives(mostOfLimit, m)
		l.endWithoutErrors(clients)
	}
	server.stayedWithin(serverLimit, "the load leaves a released member")
}
