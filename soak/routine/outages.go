package routine

import (
	"context"
	"fmt"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/routine/pools"
)

// This file has the steps that stop all processes, so that the clients have nowhere to go.

// lastDrain is the end of drain_timeout, which a process without a successor may keep for open transactions.
const lastDrain = time.Second

// restartAll starts the members again when the last one has exited, as "docker compose down" and "up" do. Those without a holder of
// an advisory lock may exit after the grace.
func (l *lab) restartAll(ctx context.Context) { l.replaceAll(ctx, l.members, grace) }

// restartLone puts a process without a fleet in the place of the members, restarts it, and brings the members back. The leader is
// stopped for the last change, which therefore shows a drain that ends before drain_timeout.
func (l *lab) restartLone(ctx context.Context) {
	fleet := l.members
	lone := []*member{l.newLoneProcess(ctx, fleet[0].machine)}
	l.replaceAll(ctx, lone, grace)
	l.finishStage(ctx)

	l.beginStage("lone restarts", sparesAll)
	l.replaceAll(ctx, lone, l.drainTimeout-lastDrain)
	l.finishStage(ctx)

	l.beginStage("lone", sparesAll)
	l.stopLeader()
	l.replaceAll(ctx, fleet, 0)
	l.startLeader(ctx)
}

func (l *lab) newLoneProcess(ctx context.Context, on machine) *member {
	name := l.newName()
	return &member{machine: on, variables: map[string]any{"MEMBER_NAME": name}, loneSettings: l.loneSettings(ctx, name, on)}
}

// replaceAll stops all processes, and then starts the next ones. No request may fail within servesFor of the signal.
func (l *lab) replaceAll(ctx context.Context, next []*member, servesFor time.Duration) {
	locksLast := l.drainTimeout - lastDrain
	if !l.members[0].isLone() {
		locksLast += grace
	}
	stopChecks := poll.Start(servesFor, poolCheckPeriod, l.checkSleepingPools)
	defer stopChecks()
	l.record.noteAllStop(time.Now().Add(servesFor))
	l.stop(ctx, locksLast, l.members...)
	l.members = nil
	l.startMembers(ctx, next)
	l.record.noteAllStarted()
	l.awaitFleet(ctx)
	l.awaitBalancer(ctx)
}

const poolCheckPeriod = 500 * time.Millisecond

// checkSleepingPools follows the advice for psycopg_pool in "Limits" of docs/fleet.md. Members exit one after another, so that pool
// could meet six closed connections in one checkout, and sleep for half a minute. In all other steps it must do without this help.
func (l *lab) checkSleepingPools(ctx context.Context) {
	for _, a := range l.applications {
		if !a.sleepsBetweenChecks() {
			continue
		}
		if err := l.request(ctx, a, 0, pools.Check); err != nil {
			l.record.addTrouble(fmt.Errorf("check of %s: %w", a, err))
		}
	}
}
