package routine

import (
	"context"
	"slices"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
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
