package supervisor

import (
	"context"
	"sync/atomic"
	"time"

	"fencepost/actors/admin"
	"fencepost/actors/frontend"
	"fencepost/cluster"
	"fencepost/internal/guard"
	"fencepost/internal/mono"
)

// A process parts from its clients in three steps: grace, linger and drain (docs/dev/decisions/0097-leaving.md). While they have nowhere
// to go, it serves them all instead, until it can exit quickly (alone.go). A further order to end cuts the present step short.

const (
	// leavingPeriod is how often a step checks whether it is over, and progressPeriod how often it logs that it is not.
	leavingPeriod  = 20 * time.Millisecond
	progressPeriod = 10 * time.Second
	// wayPeriod is how often the process checks whether its clients have somewhere to go.
	wayPeriod = 250 * time.Millisecond
)

var shutdownNames = map[admin.Shutdown]string{admin.Immediate: "immediate", admin.WaitForServers: "drain", admin.WaitForClients: "wait_for_clients"}

// run waits for the order to end and carries it out. A panic cuts it short, but does not keep the process from ending.
func (s *Fencepost) run() {
	how := <-s.ending
	defer close(s.stopped)
	guard.Contain(func() { s.partFromClients(how) })
	if p := guard.Run(s.end); p != nil {
		s.stopErr = p
	}
}

// parting is a shutdown that is under way. It belongs to the goroutine of run.
type parting struct {
	s *Fencepost
	// how is the latest order.
	how admin.Shutdown
	// allowed is the largest sum that the limits of the steps have had since the first order.
	allowed time.Duration
	// hasAnotherWay says that a successor or another member took logins at the last check.
	hasAnotherWay bool
	portIsClosed  bool
	// unreadyMembers has the boot identifiers of the members that cannot take this one's clients. Only watchMembers writes it.
	unreadyMembers atomic.Pointer[[]string]
}

func (s *Fencepost) partFromClients(how admin.Shutdown) {
	s.drainBegan.Store(new(time.Now()))
	s.draining.Store(true)
	s.log.Info().Str("how", shutdownNames[how]).Msg("shutting down")
	if fleet := s.Fleet(); fleet != nil {
		s.system.Root.Send(fleet, &cluster.SetDraining{Draining: true})
	}
	p := &parting{s: s, how: how}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if s.Fleet() != nil && how != admin.Immediate {
		p.watchMembers(ctx)
	}
	for p.how != admin.Immediate {
		p.sendClientsAway()
		if !p.mustServeAlone() || p.stopAlone() {
			break
		}
	}
	if p.how != admin.Immediate && p.hasAnotherWay && !p.portIsClosed {
		// The last clients reconnect just now. libpq tries the next member after a refusal, but not after a connection that breaks.
		p.closePort()
		p.awaitLogins()
	}
}

// mustServeAlone needs a drain_timeout, because a process that takes logins might otherwise never end.
func (p *parting) mustServeAlone() bool {
	return !p.hasAnotherWay && p.how == admin.WaitForServers && p.timeout() > 0
}

// sendClientsAway returns early if they turn out to have nowhere to go.
func (p *parting) sendClientsAway() {
	p.hold(frontend.HoldNobody)
	p.checkWay()
	p.grace()
	for _, step := range []func(){p.lookForSuccessor, p.refuseLogins, p.linger, p.drain} {
		if p.how == admin.Immediate {
			return
		}
		step()
		if p.mustServeAlone() {
			return
		}
	}
}

// grace serves as before for drain_grace, because whoever sends clients here has to see first that they should go elsewhere.
func (p *parting) grace() {
	s := p.s
	limit := s.Config().Fencepost.DrainGrace
	if limit <= 0 {
		return
	}
	s.log.Info().Dur("drain_grace", limit).Msg("draining: new clients are accepted until drain_grace is over")
	began := time.Now()
	p.await(func() bool {
		// Outside a fleet, the load balancer may have other processes of which this one knows nothing.
		staysReady := s.Fleet() != nil && p.mustServeAlone()
		wasReady := s.servesAlone.Swap(staysReady)
		if wasReady && !staysReady {
			began = time.Now()
		}
		return time.Since(began) >= limit || p.hasAtMost(p.lastDrain())
	})
}

// linger serves the connected clients, so that their pools can replace the connections without an error.
func (p *parting) linger() {
	s := p.s
	limit := s.lingerLimit()
	if limit == 0 || serving(s) == 0 || !p.hasAnotherWay {
		return
	}
	if p.hasSuccessorOnPort() {
		s.sockets.leaveHTTP()
	}
	s.log.Info().Dur("drain_linger", limit).Int64("clients", serving(s)).Msg("lingering: connected clients are served until their pools replace them")
	began := time.Now()
	s.tree.toSessions(&frontend.Linger{Pings: frontend.NewPingRefusals(mono.Of(began), limit, serving(s))})
	p.await(func() bool {
		isOver := time.Since(began) >= s.lingerLimit() || p.hasAtMost(p.lastDrain()) // A reload may have shortened it.
		return isOver || serving(s) == 0 || !p.hasAnotherWay
	})
}

// drain waits for the remaining clients until drain_timeout is over.
func (p *parting) drain() {
	limit := p.timeout()
	if p.how == admin.WaitForServers {
		// Without a limit, a leader that holds its advisory lock for life would keep the process for ever.
		p.s.tree.toSessions(&frontend.Drain{KeepsHolders: limit > 0})
	}
	began := time.Now()
	isOver := func() bool { return limit > 0 && time.Since(began) >= limit || p.hasAtMost(0) }
	p.await(func() bool { return isOver() || serving(p.s) == 0 || p.mustServeAlone() })
	if isOver() {
		p.warnOfTimeout()
	}
}

func (p *parting) warnOfTimeout() {
	if clients := serving(p.s); clients > 0 {
		p.s.log.Warn().Int64("clients", clients).Msg("drain_timeout is over: the remaining sessions are ended")
	}
}

// await waits until the step is over, or another order to end comes. It reports whether such an order has come.
func (p *parting) await(isOver func() bool) (isCutShort bool) {
	progress := time.Tick(progressPeriod)
	recheck := time.Tick(wayPeriod)
	for !isOver() {
		select {
		case <-time.After(leavingPeriod):
		case <-recheck:
			p.checkWay()
		case <-progress:
			p.s.log.Info().Int64("clients", serving(p.s)).Msg("waiting for clients to leave")
		case p.how = <-p.s.ending:
			return true
		}
	}
	return false
}

func (p *parting) timeout() time.Duration { return p.s.Config().Fencepost.DrainTimeout }

// hasAtMost reports whether no more than that is left of the whole shutdown. Steps begin anew when another member returns, but systemd
// and Kubernetes wait only for the sum of their limits.
func (p *parting) hasAtMost(rest time.Duration) bool {
	began, beforeDrain := p.s.DrainBegan()
	p.allowed = max(p.allowed, beforeDrain+p.timeout())
	return p.timeout() > 0 && p.allowed-time.Since(began) <= rest
}

func (s *Fencepost) lingerLimit() time.Duration {
	limit := s.Config().Fencepost.DrainLinger
	if s.sockets.replaced.Load() {
		return max(limit, s.parts.Linger)
	}
	return limit
}

// DrainBegan implements survey.Process.
func (s *Fencepost) DrainBegan() (at time.Time, linger time.Duration) {
	if began := s.drainBegan.Load(); began != nil {
		return *began, s.Config().Fencepost.DrainGrace + s.lingerLimit()
	}
	return time.Time{}, 0
}

// ServesAlone implements survey.Process.
func (s *Fencepost) ServesAlone() bool { return s.servesAlone.Load() }

// serving is how many clients there are besides the console's.
func serving(s *Fencepost) int64 { return s.clients.Load() - s.tree.frontendDeps.Consoles.Load() }
