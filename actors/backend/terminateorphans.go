package backend

import (
	"context"
	"time"

	"fencepost/internal/commitoutcome"
	"fencepost/internal/guard"
	"fencepost/internal/sideconn"
)

// With resolve_commits, Fencepost terminates the server process of a connection that is lost while in use. The backend starts the
// termination, and not the client's session, because the session may be answered at once, may give up, or may have ended already.

// orphanTerminateTimeout is how long Fencepost keeps trying to terminate the server process of a lost connection.
const orphanTerminateTimeout = 30 * time.Second

// OrphanTerminator terminates the server processes of lost connections, and the processes that TerminateRunningRequest passes to it. It
// uses short-lived side connections with the pool's own login, because a role may signal its own processes. All orphans with the same login
// share one connection, so a server that has died does not get a burst of logins.
type OrphanTerminator struct {
	Dialer Dialer
	queue  sideConnQueue[orphanProcess]
}

type orphanProcess struct {
	commitoutcome.OrphanProcess
	// aliveAt is a time at which the process was already running.
	aliveAt  time.Time
	deadline time.Time
	// onAttempt, which may be nil, is called with the result of each attempt. If deadline is zero, there is only one attempt.
	onAttempt func(wasSignalled bool)
}

// terminatorApplicationName is the application_name of the connections of OrphanTerminator.
const terminatorApplicationName = "fencepost terminate"

// terminateOrphanedProcess is called when the connection has ended unexpectedly. It queues the server process for termination if the
// connection is used with resolve_commits and the process may still be working.
func (b *Backend) terminateOrphanedProcess() {
	server, _ := b.Receipts.PrimaryRun()
	takesReceipts := server != commitoutcome.PrimaryRun{}
	mayBeAtWork := b.phase != idle && !b.saidFatal
	if b.deps.Orphans == nil || !takesReceipts || !mayBeAtWork {
		return
	}
	cannotCommit := b.Receipts.IsUnderWay() && !b.Receipts.Exchange().CommitWasSent()
	process := commitoutcome.OrphanProcess{Run: server, PID: b.login.PID, CommitWasSent: !cannotCommit}
	b.deps.Orphans.add(b.SameServer(terminatorApplicationName), orphanProcess{
		OrphanProcess: process,
		aliveAt:       b.opened.ToTime(),
		deadline:      time.Now().Add(orphanTerminateTimeout),
	})
}

// add queues a process for termination, and does not block.
func (s *OrphanTerminator) add(t Target, o orphanProcess) {
	s.queue.add(s.Dialer, t, terminateOrphans, o)
}

// terminateOrphans is the sideJobFunc of OrphanTerminator.
func terminateOrphans(ctx context.Context, server *sideconn.Conn, loginErr error, orphans []orphanProcess) (remaining []orphanProcess) {
	for _, o := range orphans {
		wasSignalled, needsRetry := false, true
		if loginErr == nil {
			wasSignalled, needsRetry = o.terminate(ctx, server)
		}
		if o.onAttempt != nil {
			o.onAttempt(wasSignalled)
		}
		if needsRetry && time.Now().Before(o.deadline) {
			remaining = append(remaining, o)
		}
	}
	return remaining
}

func (o orphanProcess) terminate(ctx context.Context, server *sideconn.Conn) (wasSignalled, needsRetry bool) {
	wasSpared := false
	err := guard.PanicToError(func() error { // After a panic, the other orphans must still get their onAttempt calls.
		return server.Query(ctx, o.TerminateSQL(time.Since(o.aliveAt)), func(columns [][]byte) error {
			wasSpared = len(columns) == 1 && columns[0] == nil
			wasSignalled = len(columns) == 1 && string(columns[0]) == "t"
			return nil
		})
	})
	// An error from the server is not retried, because another attempt would get it again.
	wasNotAnswered := err != nil && (server.IsClosed() || ctx.Err() != nil)
	return wasSignalled, wasSpared || wasNotAnswered
}
