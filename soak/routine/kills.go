package routine

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
)

// This file has the steps in which a member dies without a goodbye. They wait for no client, and the operator runs no command.

// writtenOffWithin is how long a killed member may count as missing.
const writtenOffWithin = 15 * time.Second

// killServing replaces the oldest member, which has the most clients. Its successor starts before or after the kill.
func (l *lab) killServing(ctx context.Context) {
	if l.random.IntN(2) == 0 {
		l.addMembers(ctx, 1)
	}
	l.kill(ctx, l.members[0], time.Second)
}

// killLingering is a pod whose grace period is too short.
func (l *lab) killLingering(ctx context.Context) {
	victim := l.members[0]
	try.To(victim.Signal(syscall.SIGTERM))
	try.To(poll.For(ctx, grace))
	l.kill(ctx, victim, l.linger/2)
}

// killStarting hits a new member while it joins.
func (l *lab) killStarting(ctx context.Context) {
	l.startMembers(ctx, l.newMembers(1))
	l.kill(ctx, l.members[len(l.members)-1], time.Second)
}

// kill ends a member for good, at a random moment within a time. If the fleet is then too small, a new one starts at another address.
func (l *lab) kill(ctx context.Context, victim *member, within time.Duration) {
	l.members = slices.DeleteFunc(l.members, func(m *member) bool { return m == victim })
	stopBystanders := l.startBystanders(ctx)
	defer stopBystanders()
	try.To(poll.For(ctx, time.Duration(l.random.Float64()*float64(within))))
	l.record.beginKill()
	try.To(victim.Kill())
	killed := l.record.endKill()
	l.addMembers(ctx, fleetSize-len(l.members))
	l.awaitWriteOff(ctx, victim, killed)
	l.vacate(victim)
}

// awaitWriteOff needs members that no longer take the victim for alive.
func (l *lab) awaitWriteOff(ctx context.Context, victim *member, killed time.Time) {
	for _, m := range l.members {
		await(ctx, m.Name+" misses no member", func() bool {
			return try.Get(m.Metrics(ctx)).Sum("fencepost_fleet_missing_members") == 0
		})
	}
	took := time.Since(killed).Round(100 * time.Millisecond)
	l.say("  nobody misses %s %s after its kill", victim.Name, took)
	if took > writtenOffWithin {
		l.record.addTrouble(fmt.Errorf("%s was missing for %s after its kill", victim.Name, took))
	}
}

// startBystanders gives each member an application that uses only that member. Any other application may have a connection to the victim.
func (l *lab) startBystanders(ctx context.Context) (stop func()) {
	var all []*application
	for i, m := range l.members {
		if i == len(l.bystanders) {
			c := l.record.addClient(fmt.Sprint("bystander ", i+1), route{name: "one member"}, false)
			c.isBystander = true
			l.bystanders = append(l.bystanders, c)
		}
		a := l.newApplication(l.bystanders[i], pools.Pgxpool)
		a.route.addrs = []string{m.Addr}
		l.openPools(a)
		all = append(all, a)
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, a := range all {
		running.Go(func() {
			defer a.pools[0].Close()
			l.drive(ctx, a)
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}
