package supervisor

import (
	"context"
	"sync/atomic"
	"time"

	"fencepost/actors/admin"
	"fencepost/actors/frontend"
	"fencepost/cluster"
	"fencepost/internal/guard"
	"fencepost/internal/monotime"
)

// A graceful shutdown has three steps: grace, linger and drain (docs/dev/decisions/0097-leaving.md). If no other process can take the
// clients, this process serves them all instead, until it can exit quickly (shutdownnosuccessor.go). A further shutdown request cuts the current
// step short.

const (
	// shutdownPollPeriod is how often a step checks whether it is over, and progressLogPeriod how often it logs that it is not.
	shutdownPollPeriod = 20 * time.Millisecond
	progressLogPeriod  = 10 * time.Second
	// alternativeCheckPeriod is how often the process checks whether its clients have somewhere to go.
	alternativeCheckPeriod = 250 * time.Millisecond
)

var shutdownModeNames = map[admin.ShutdownMode]string{
	admin.ShutdownImmediate:      "immediate",
	admin.ShutdownWaitForServers: "drain",
	admin.ShutdownWaitForClients: "wait_for_clients",
}

// awaitAndRunShutdown waits for a shutdown request and carries it out. A panic cuts the shutdown short, but does not keep the process from
// ending.
func (s *Fencepost) awaitAndRunShutdown() {
	how := <-s.ending
	defer close(s.stopped)
	guard.LogPanicAndContinue(func() { s.shutDownClients(how) })
	if p := guard.CatchPanic(s.end); p != nil {
		s.stopErr = p
	}
}

// gracefulShutdown is the state of a shutdown in progress. It belongs to the goroutine of awaitAndRunShutdown.
type gracefulShutdown struct {
	s *Fencepost
	// mode is the mode of the latest shutdown request.
	mode admin.ShutdownMode
	// totalTimeBudget is the time allowed for the whole shutdown: the sum of the steps' timeouts. It keeps the largest value that this sum
	// has had since the first shutdown request.
	totalTimeBudget time.Duration
	// clientsHaveAlternative says that a successor or another member accepted logins at the last check.
	clientsHaveAlternative bool
	portIsClosed           bool
	// unreadyMembers has the boot identifiers of the members that cannot take this member's clients. Only watchMemberReadiness writes it.
	unreadyMembers atomic.Pointer[[]string]
}

func (s *Fencepost) shutDownClients(how admin.ShutdownMode) {
	s.drainBegan.Store(new(time.Now()))
	s.draining.Store(true)
	s.log.Info().Str("how", shutdownModeNames[how]).Msg("shutting down")
	if fleet := s.Fleet(); fleet != nil {
		s.system.Root.Send(fleet, &cluster.SetDraining{Draining: true})
	}
	p := &gracefulShutdown{s: s, mode: how}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if s.Fleet() != nil && how != admin.ShutdownImmediate {
		p.watchMemberReadiness(ctx)
	}
	for p.mode != admin.ShutdownImmediate {
		p.runGraceLingerDrain()
		if !p.mustServeAlone() || p.shutDownWithoutSuccessor() {
			break
		}
	}
	if p.mode != admin.ShutdownImmediate && p.clientsHaveAlternative && !p.portIsClosed {
		// The last clients are reconnecting at this moment. libpq tries the next member after a refusal, but not after a connection that
		// breaks.
		p.closePort()
		p.awaitPendingLogins()
	}
}

// mustServeAlone reports whether a draining process must go on serving, because its clients have nowhere else to go. It is false without a
// drain_timeout, because a process that accepts logins might otherwise never end.
func (p *gracefulShutdown) mustServeAlone() bool {
	return !p.clientsHaveAlternative && p.mode == admin.ShutdownWaitForServers && p.drainTimeout() > 0
}

// runGraceLingerDrain runs the steps of a graceful shutdown in order. It returns early if the clients turn out to have nowhere to go, or if
// an immediate shutdown is requested.
func (p *gracefulShutdown) runGraceLingerDrain() {
	p.holdClients(frontend.HoldNobody)
	p.checkForAlternative()
	p.serveDuringDrainGrace()
	for _, step := range []func(){p.lookForSuccessor, p.refuseLogins, p.linger, p.drain} {
		if p.mode == admin.ShutdownImmediate {
			return
		}
		step()
		if p.mustServeAlone() {
			return
		}
	}
}

// serveDuringDrainGrace keeps accepting and serving clients for drain_grace. A load balancer needs that time to notice that it should send
// clients elsewhere.
func (p *gracefulShutdown) serveDuringDrainGrace() {
	s := p.s
	limit := s.Config().Fencepost.DrainGrace
	if limit <= 0 {
		return
	}
	s.log.Info().Dur("drain_grace", limit).Msg("draining: new clients are accepted until drain_grace is over")
	began := time.Now()
	p.awaitStepEnd(func() bool {
		// Only a fleet member may stay ready. Outside a fleet, the load balancer may have other processes that this process does not know
		// of.
		staysReady := s.Fleet() != nil && p.mustServeAlone()
		wasReady := s.servesAlone.Swap(staysReady)
		if wasReady && !staysReady {
			began = time.Now()
		}
		return time.Since(began) >= limit || p.shutdownEndsWithin(p.finalDrainTimeout())
	})
}

// linger is the step of a shutdown that goes on serving the connected clients for at most drain_linger, so that the applications' own pools
// can replace their connections without an error.
func (p *gracefulShutdown) linger() {
	s := p.s
	limit := s.lingerTimeout()
	if limit == 0 || nonConsoleClients(s) == 0 || !p.clientsHaveAlternative {
		return
	}
	if p.hasSuccessorOnPort() {
		s.sockets.leaveHTTP()
	}
	s.log.Info().Dur("drain_linger", limit).Int64("clients", nonConsoleClients(s)).Msg("lingering: connected clients are served until their pools replace them")
	began := time.Now()
	s.tree.toSessions(&frontend.Linger{Pings: frontend.NewPingRefusalPacer(monotime.FromTime(began), limit, nonConsoleClients(s))})
	p.awaitStepEnd(func() bool {
		isOver := time.Since(began) >= s.lingerTimeout() || p.shutdownEndsWithin(p.finalDrainTimeout()) // A reload may have shortened the timeout.
		return isOver || nonConsoleClients(s) == 0 || !p.clientsHaveAlternative
	})
}

// drain waits for the remaining clients to leave, for at most drain_timeout if that is set. It returns early if the process must serve
// alone (mustServeAlone).
func (p *gracefulShutdown) drain() {
	limit := p.drainTimeout()
	if p.mode == admin.ShutdownWaitForServers {
		// Without a timeout, clients with advisory locks are not spared. An application's leader that never releases its lock would keep
		// the process running for ever.
		p.s.tree.toSessions(&frontend.Drain{KeepsHolders: limit > 0})
	}
	began := time.Now()
	isOver := func() bool { return limit > 0 && time.Since(began) >= limit || p.shutdownEndsWithin(0) }
	p.awaitStepEnd(func() bool { return isOver() || nonConsoleClients(p.s) == 0 || p.mustServeAlone() })
	if isOver() {
		p.logDrainTimeout()
	}
}

func (p *gracefulShutdown) logDrainTimeout() {
	if clients := nonConsoleClients(p.s); clients > 0 {
		p.s.log.Warn().Int64("clients", clients).Msg("drain_timeout is over: the remaining sessions are ended")
	}
}

// awaitStepEnd waits until isOver returns true, or a further shutdown request arrives. It reports whether such a request has arrived.
func (p *gracefulShutdown) awaitStepEnd(isOver func() bool) (isCutShort bool) {
	progress := time.Tick(progressLogPeriod)
	recheck := time.Tick(alternativeCheckPeriod)
	for !isOver() {
		select {
		case <-time.After(shutdownPollPeriod):
		case <-recheck:
			p.checkForAlternative()
		case <-progress:
			p.s.log.Info().Int64("clients", nonConsoleClients(p.s)).Msg("waiting for clients to leave")
		case p.mode = <-p.s.ending:
			return true
		}
	}
	return false
}

func (p *gracefulShutdown) drainTimeout() time.Duration { return p.s.Config().Fencepost.DrainTimeout }

// shutdownEndsWithin reports whether at most rest is left of the time allowed for the whole shutdown. It is always false without a
// drain_timeout. The whole shutdown needs its own limit because its steps start again when another member returns, while systemd and
// Kubernetes wait only for the sum of the steps' timeouts.
func (p *gracefulShutdown) shutdownEndsWithin(rest time.Duration) bool {
	began, beforeDrain := p.s.DrainBegan()
	p.totalTimeBudget = max(p.totalTimeBudget, beforeDrain+p.drainTimeout())
	return p.drainTimeout() > 0 && p.totalTimeBudget-time.Since(began) <= rest
}

func (s *Fencepost) lingerTimeout() time.Duration {
	limit := s.Config().Fencepost.DrainLinger
	if s.sockets.replaced.Load() {
		return max(limit, s.parts.Linger)
	}
	return limit
}

// DrainBegan implements introspect.Process.
func (s *Fencepost) DrainBegan() (at time.Time, linger time.Duration) {
	if began := s.drainBegan.Load(); began != nil {
		return *began, s.Config().Fencepost.DrainGrace + s.lingerTimeout()
	}
	return time.Time{}, 0
}

// ServesWhileDraining implements introspect.Process.
func (s *Fencepost) ServesWhileDraining() bool { return s.servesAlone.Load() }

// nonConsoleClients returns the number of connected clients, without those of the console.
func nonConsoleClients(s *Fencepost) int64 {
	return s.clients.Load() - s.tree.frontendDeps.ConsoleCount.Load()
}
