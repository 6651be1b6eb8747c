package routine

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
)

// This file has the steps that change the primary.

// switchOverAndBack stops the leader meanwhile. SWITCHOVER would wait for its lock, and WITH FORCE would take the jobs' locks too.
func (l *lab) switchOverAndBack(ctx context.Context) {
	l.stopLeader()
	first := l.cluster.Primary()
	l.switchOver(ctx, l.anyStandby())
	l.awaitTurns(ctx)
	l.switchOver(ctx, first)
	l.startLeader(ctx)
}

// switchOver follows "A planned switchover" in docs/fleet.md. The listeners stay connected, and the jobs go on.
func (l *lab) switchOver(ctx context.Context, next *pgcluster.Node) {
	old := l.cluster.Primary()
	console := l.members[l.random.IntN(len(l.members))].openConsole()
	defer console.Close()
	longestWork := max(jobTurns*workerPause, slowWriteTime, l.options.ReportTime)
	l.record.pauseUntil(time.Now().Add(longestWork))
	console.OnNotice = func(_ *pgconn.PgConn, notice *pgconn.Notice) {
		if strings.Contains(notice.Message, "are paused at every member") {
			l.replacePrimary(ctx, old, next)
			l.record.pauseUntil(time.Now())
		}
	}
	rows := try.Get(console.Run(ctx, "SWITCHOVER main"))
	if len(rows) != len(l.members) {
		try.To(errors.New("SWITCHOVER has not returned one row for each member"))
	}
	try.To(old.Follow(ctx, next))
	try.To(old.Start(ctx))
	try.To(l.cluster.CatchUp(ctx))
}

// failOver promotes a standby without telling the members. The old primary then boots as a primary, and a write that reaches it is
// lost when it is rebuilt.
func (l *lab) failOver(ctx context.Context) {
	old, next := l.cluster.Primary(), l.anyStandby()
	l.replacePrimaryBetweenJobs(ctx, old, next)
	try.To(old.Start(ctx))
	l.awaitTurns(ctx)
	l.failedOverAt = time.Now()
	try.To(old.Stop(ctx, pgcluster.Fast))
	try.To(old.Rebuild(ctx, next))
	try.To(l.cluster.CatchUp(ctx))
}

// replacePrimaryBetweenJobs waits for the jobs, because an advisory lock ends with its server, whatever a pooler does.
func (l *lab) replacePrimaryBetweenJobs(ctx context.Context, old, next *pgcluster.Node) {
	l.jobsMayRun.Lock()
	defer l.jobsMayRun.Unlock()
	l.replacePrimary(ctx, old, next)
}

// replacePrimary stops the old one cleanly, because asynchronous replication would lose acknowledged writes in a crash.
func (l *lab) replacePrimary(ctx context.Context, old, next *pgcluster.Node) {
	try.To(l.cluster.CatchUp(ctx))
	l.direct.moveTo(ctx, next, func() {
		try.To(old.Stop(ctx, pgcluster.Fast))
		try.To(next.Promote(ctx))
	})
	for _, n := range l.cluster.Standbys() {
		if n != old {
			try.To(n.Follow(ctx, next))
		}
	}
}
