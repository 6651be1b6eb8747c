package backend

import (
	"sync"
	"time"

	"fencepost/internal/commitoutcome"
	"fencepost/internal/eventloop"
)

// This file stops the work of a client that is the target of pg_terminate_backend(). A cancel is not enough, because server-side code can
// catch it, and because the server continues with the next request of a pipeline.

// terminateGracePeriod is how long a request may keep running while Fencepost logs in on another connection to terminate its server
// process. Then cancelIfTerminateIsLate runs.
const terminateGracePeriod = time.Second

// TerminateRunningRequest stops the holder's work on the server. The holder must give the connection back as dirty or broken in the same
// turn of the loop. If a request is unanswered, the server process is terminated, and nobody uses the connection again.
//
// done is called once, on the loop. hasStopped is false if the holder's work may still continue, or may have continued after this call.
func (b *Backend) TerminateRunningRequest(done func(hasStopped bool)) {
	if b.conversation.PendingCount() == 0 {
		b.holding.onStopped = done
		return
	}
	b.terminated = true
	b.Cleaner.SetTerminating(true)
	var once sync.Once
	report := func(hasStopped bool) { once.Do(func() { done(hasStopped) }) }
	b.loop.SetTimer(&eventloop.Timer{Fire: func() { b.mb.Run(func() { b.cancelIfTerminateIsLate(report) }) }}, terminateGracePeriod)
	server := commitoutcome.PrimaryRun{StartedMicros: b.login.Origin.ServerStartMicros}
	b.deps.Orphans.add(b.SameServer(terminatorApplicationName), orphanProcess{
		OrphanProcess: commitoutcome.OrphanProcess{Run: server, PID: b.login.PID},
		aliveAt:       time.Now(),
		onAttempt: func(wasSignalled bool) {
			b.loop.Post(func() { b.mb.Run(func() { b.onTerminateAttempt(wasSignalled, report) }) })
		},
	})
}

// cancelIfTerminateIsLate cancels the request if the termination is delayed, for example because other logins hang, so that the request
// does not commit meanwhile. It does not cancel a pipeline, whose next request would begin at once.
func (b *Backend) cancelIfTerminateIsLate(done func(hasStopped bool)) {
	runsOn := b.Cleaner.IsTerminating() && b.phase != gone && !b.conversation.AllAnswered()
	if runsOn && !b.conversation.HasPipelinedRequest() {
		b.holding.onStopped = done
		b.startCancel(cancelRequest{})
	}
}

func (b *Backend) onTerminateAttempt(wasSignalled bool, done func(hasStopped bool)) {
	b.Cleaner.SetTerminating(false)
	runsOn := !wasSignalled && !b.conversation.AllAnswered()
	if runsOn {
		// Like a client's own cancel, this one is sent without a safety check. The cleanup would run that check, and would let a write
		// commit under synchronous replication.
		b.startCancel(cancelRequest{})
	}
	switch {
	case runsOn && b.holding.abandonedRequests.MayCommit:
		done(false)
	case b.phase == gone:
		done(true)
	default:
		b.holding.onStopped = done
	}
}

// reportRequestStopped calls the pending callback of TerminateRunningRequest, if there is one. It is called when the connection is clean or
// closed.
func (b *Backend) reportRequestStopped(hasStopped bool) {
	if done := b.holding.onStopped; done != nil {
		b.holding.onStopped = nil
		done(hasStopped)
	}
}
