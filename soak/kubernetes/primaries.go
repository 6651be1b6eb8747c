package kubernetes

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// This file has the steps that change the primary. It always stops cleanly, because asynchronous replication would lose acknowledged
// writes in a crash.

// stalePrimaryTime is long enough for every pod to check the old primary several times.
const stalePrimaryTime = 5 * time.Second

// switchOver follows "A planned switchover" in docs/fleet.md.
func (l *lab) switchOver(ctx context.Context) {
	old := l.primary
	console := l.openConsole()
	defer console.Close()
	console.OnNotice = func(_ *pgconn.PgConn, notice *pgconn.Notice) {
		if strings.Contains(notice.Message, "are paused at every member") {
			l.control(ctx, old, "stop")
			l.promoteStandby(ctx)
		}
	}
	rows := try.Get(console.Run(ctx, "SWITCHOVER main"))
	if len(rows) != l.replicas {
		l.record.addProblem("SWITCHOVER has returned %d rows for %d pods", len(rows), l.replicas)
	}
	l.control(ctx, old, "follow", l.addressOf(l.primary))
	l.awaitStandbys(ctx)
}

// promoteStandby needs a stopped primary.
func (l *lab) promoteStandby(ctx context.Context) {
	standbys := l.standbys()
	l.execute(ctx, standbys[0], "postgres", "SELECT pg_promote()")
	l.primary = standbys[0]
	l.redirect(ctx, standbys[1])
}

// failOver promotes a standby without telling Fencepost. The old primary then boots as a primary, and a write that reaches it is
// lost when it is rebuilt.
func (l *lab) failOver(ctx context.Context) {
	old := l.primary
	l.whileStopping(func() { l.control(ctx, old, "stop") })
	l.promoteStandby(ctx)
	l.control(ctx, old, "start")
	l.awaitServed(ctx)
	try.To(poll.For(ctx, stalePrimaryTime))
	l.control(ctx, old, "copy", l.addressOf(l.primary))
	l.awaitStandbys(ctx)
}

// movePrimary deletes its pod. The next one has the same name and volume, and another address.
func (l *lab) movePrimary(ctx context.Context) {
	old := l.pods.named(l.primary)
	isReplaced := func() bool { return l.pods.named(l.primary).Metadata.UID != old.Metadata.UID }
	l.whileStopping(func() {
		l.kubectl(ctx, "delete", "pod", l.primary, "--wait=false")
		await(ctx, patience, "the primary's pod is gone", isReplaced)
	})
	await(ctx, patience, l.primary+" runs again", func() bool { return l.pods.named(l.primary).isReady() })
	if l.addressOf(l.primary) == old.Status.PodIP {
		try.To(errors.New("the primary has kept its address, so the step has tested nothing"))
	}
	for _, standby := range l.standbys() {
		l.redirect(ctx, standby)
	}
	l.awaitStandbys(ctx)
}
