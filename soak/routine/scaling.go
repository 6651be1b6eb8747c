package routine

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
)

// This file has the steps in which members come and go. None of them edits a file.

// resize grows the fleet, and shrinks it to its oldest and its newest member.
func (l *lab) resize(ctx context.Context) {
	l.addMembers(ctx, l.options.GrowTo-len(l.members))
	l.awaitNewConnections(ctx)
	l.finishStage(ctx)

	l.beginStage("shrink", sparesConfigured)
	l.removeMembers(ctx, slices.Clone(l.members[1:len(l.members)-1])...)
	l.finishStage(ctx)

	l.beginStage("grow", sparesAll)
	l.addMembers(ctx, fleetSize-len(l.members))
}

// awaitNewConnections waits until the pools with a lifetime have replaced their connections, so that new members have clients.
func (l *lab) awaitNewConnections(ctx context.Context) { try.To(poll.For(ctx, l.lifetime())) }

// replace starts a new member for each one, and then stops all the old ones at once.
func (l *lab) replace(ctx context.Context) {
	old := slices.Clone(l.members)
	l.addMembers(ctx, len(old))
	l.removeMembers(ctx, old...)
}

// kill ends a member for good, and follows "Who is in the fleet" in docs/fleet.md. A new member then starts at another address.
func (l *lab) kill(ctx context.Context) {
	victim := l.members[0] // The oldest has the most clients.
	l.members = l.members[1:]
	stopBystanders := l.startBystanders(ctx)
	defer stopBystanders()
	l.killBetweenJobs(victim)

	operator := l.members[0]
	isMissing := func(r product.Row) bool { return r["member"] == victim.Name && r["state"] == "dead" }
	await(ctx, victim.Name+" is missing", func() bool {
		return slices.ContainsFunc(try.Get(operator.console(ctx, "SHOW FLEET")), isMissing)
	})
	try.Get(operator.console(ctx, fmt.Sprintf("DISMISS %q", victim.Name)))
	l.addMembers(ctx, 1)
	l.vacate(victim)
}

// killBetweenJobs waits for the workers, because a member takes its clients' advisory locks and the cancels that it is forwarding with it.
func (l *lab) killBetweenJobs(m *member) {
	l.jobsMayRun.Lock()
	defer l.jobsMayRun.Unlock()
	l.cancelsMayRun.Lock()
	defer l.cancelsMayRun.Unlock()
	try.To(m.Kill())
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
