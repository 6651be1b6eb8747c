package backend

import (
	"sync"
	"time"

	"fencepost/internal/eventloop"
	"fencepost/internal/outcome"
)

// This file stops the work of a client that pg_terminate_backend() has named. A cancel is not enough for that, because code can catch it,
// and the server goes on with the next request of a pipeline.

// signalPatience is how long a request runs on while its termination waits for a login.
const signalPatience = time.Second

// StopWork is for a holder that gives the connection back dirty or broken in this turn of the loop. If a request is unanswered, it has the
// server process terminated, and nobody uses the connection again. done is called once, on the loop. hasStopped is false if the holder's
// work may go on, or may have done so.
func (b *Backend) StopWork(done func(hasStopped bool)) {
	if b.conversation.Outstanding() == 0 {
		b.holding.cleaned = done
		return
	}
	b.terminated = true
	b.holding.awaitsSignal = true
	var once sync.Once
	report := func(hasStopped bool) { once.Do(func() { done(hasStopped) }) }
	b.loop.SetTimer(&eventloop.Timer{Fire: func() { b.mb.Run(func() { b.cancelBeforeSignal(report) }) }}, signalPatience)
	server := outcome.Server{StartedMicros: b.login.Origin.StartedMicros}
	b.deps.Orphans.add(b.SameServer(terminatorName), orphan{
		Orphan:  outcome.Orphan{Server: server, PID: b.login.PID},
		aliveAt: time.Now(),
		tried: func(wasSignalled bool) {
			b.loop.Post(func() { b.mb.Run(func() { b.signalTried(wasSignalled, report) }) })
		},
	})
}

// cancelBeforeSignal keeps a request from committing while the termination is late, for example because other logins hang. It spares a
// pipeline, whose next request would begin at once.
func (b *Backend) cancelBeforeSignal(done func(hasStopped bool)) {
	runsOn := b.holding.awaitsSignal && b.phase != gone && !b.conversation.Answered()
	if runsOn && !b.conversation.HasLaterRequest() {
		b.holding.cleaned = done
		b.startCancel(canceller{})
	}
}

func (b *Backend) signalTried(wasSignalled bool, done func(hasStopped bool)) {
	b.holding.awaitsSignal = false
	runsOn := !wasSignalled && !b.conversation.Answered()
	if runsOn {
		// This cancel counts as the client's own. The cleaning alone would let a write commit under synchronous replication.
		b.startCancel(canceller{})
	}
	switch {
	case runsOn && b.holding.abandoned.MayCommit:
		done(false)
	case b.phase == gone:
		done(true)
	default:
		b.holding.cleaned = done
	}
}

// reportCleaned answers StopWork when the connection is clean or closed.
func (b *Backend) reportCleaned(hasStopped bool) {
	if done := b.holding.cleaned; done != nil {
		b.holding.cleaned = nil
		done(hasStopped)
	}
}
