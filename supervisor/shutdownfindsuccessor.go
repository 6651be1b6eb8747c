package supervisor

import (
	"context"
	"net"
	"slices"
	"time"

	"fencepost/cluster"
	"fencepost/internal/guard"
)

// This file finds out whether another process accepts logins while this process stops. It also stops and resumes the acceptance of new
// clients.

const (
	// soloPendingLoginsTimeout replaces loginsLimit as the wait for logins in progress if no other process accepts logins. It is short,
	// because new clients are refused during the wait.
	soloPendingLoginsTimeout = 250 * time.Millisecond
	// pendingLoginsPollPeriod is how often the process checks whether the logins under way have ended.
	pendingLoginsPollPeriod = 10 * time.Millisecond
)

// watchMemberReadiness keeps unreadyMembers up to date until ctx ends. It waits only briefly for the first answers, because a member may be frozen.
func (p *gracefulShutdown) watchMemberReadiness(ctx context.Context) {
	hasAnswers := make(chan struct{}, 1)
	guard.Go(guard.LogOnly, func() {
		every := time.Tick(readinessPeriod)
		for ctx.Err() == nil {
			p.unreadyMembers.Store(new(p.s.findUnreadyMembers(ctx)))
			select {
			case hasAnswers <- struct{}{}:
			default:
			}
			select {
			case <-every:
			case <-ctx.Done():
			}
		}
	})
	select {
	case <-hasAnswers:
	case <-time.After(alternativeCheckPeriod):
	}
}

// checkForAlternative finds out whether a successor process or another member of the fleet accepts logins, and stores that in
// clientsHaveAlternative. A member that is stopping does not count, even if it still admits clients for lack of an alternative. Two such
// members would send their clients to each other.
func (p *gracefulShutdown) checkForAlternative() {
	unready := p.unreadyMembers.Load()
	isReady := func(m cluster.MemberRow) bool {
		saysItIsUnready := unready != nil && slices.Contains(*unready, m.Boot)
		return !m.Self && m.State == cluster.Alive && !m.Draining && !saysItIsUnready
	}
	switch s := p.s; {
	case s.sockets.replaced.Load():
		p.clientsHaveAlternative = true
	case s.newClientsWouldQueueAtSystemd():
		p.clientsHaveAlternative = false
	case s.Fleet() == nil:
		p.clientsHaveAlternative = p.hasSuccessorOnPort()
	default:
		p.clientsHaveAlternative = slices.ContainsFunc(s.describeFleet().Members, isReady)
	}
}

// newClientsWouldQueueAtSystemd reports whether new clients would wait at systemd's socket instead of trying another member. If drain_grace
// is set, a load balancer is assumed to send them elsewhere.
func (s *Fencepost) newClientsWouldQueueAtSystemd() bool {
	return s.parts.Inherited.Activated && s.Config().Fencepost.DrainGrace == 0
}

// lookForSuccessor checks whether another process can take the clients. Under so_reuseport and without a fleet, it first closes this
// process's port, or the test connection might reach this process itself.
func (p *gracefulShutdown) lookForSuccessor() {
	s := p.s
	if s.Fleet() == nil && s.sockets.usesReusePort() {
		p.closePort()
	}
	p.checkForAlternative()
	if !p.clientsHaveAlternative && s.lingerTimeout() > 0 && nonConsoleClients(s) > 0 {
		s.log.Info().Msg("drain_linger is skipped: no successor or other member is ready")
	}
}

// hasSuccessorOnPort reports whether another process listens on the port that this process has closed under so_reuseport.
func (p *gracefulShutdown) hasSuccessorOnPort() bool {
	if !p.portIsClosed || !p.s.sockets.usesReusePort() {
		return false
	}
	c, err := net.DialTimeout("tcp", p.s.sockets.tcp[0].Addr().String(), stopLimit)
	return err == nil && c.Close() == nil
}

// usesReusePort reports whether other processes may have sockets of their own on the same TCP port.
func (b *sockets) usesReusePort() bool { return b.shared.Load() && !b.foreign.Load() && len(b.tcp) > 0 }

// refuseLogins stops admitting new clients. Sockets that stay open still accept cancel requests, and the Unix socket still accepts admins.
// If the TCP port is closed, the Unix socket is closed too, unless that socket is this process's own.
func (p *gracefulShutdown) refuseLogins() {
	s := p.s
	s.servesAlone.Store(false)
	if s.sockets.shared.Load() || s.Config().Fencepost.DrainClosePort {
		p.closePort()
		p.awaitPendingLogins()
	}
	s.closed.Store(true)
}

func (p *gracefulShutdown) closePort() {
	if p.portIsClosed {
		return
	}
	stopAccepting(p.s)
	p.portIsClosed = true
	if p.s.sockets.shared.Load() {
		p.s.log.Info().Msg("this process has left the shared port")
	}
}

// awaitPendingLogins waits, after closePort, until the clients that have already connected are logged in or refused. A further shutdown
// request ends the wait. The request stays in its channel, so it cuts the next step short too.
func (p *gracefulShutdown) awaitPendingLogins() {
	began := time.Now()
	recheck := time.Tick(alternativeCheckPeriod)
	// Two checks in a row must find no login, because a client may be on its way from the listener to its session.
	for quietChecks := 0; quietChecks < 2 && len(p.s.ending) == 0 && time.Since(began) < p.pendingLoginsTimeout(); {
		quietChecks++
		if yieldPort(p.s) {
			quietChecks = 0
		}
		select {
		case <-time.After(pendingLoginsPollPeriod):
		case <-recheck:
			p.checkForAlternative()
		}
	}
}

func (p *gracefulShutdown) pendingLoginsTimeout() time.Duration {
	if p.clientsHaveAlternative {
		return loginsLimit
	}
	return soloPendingLoginsTimeout
}

func (p *gracefulShutdown) resumeAcceptingLogins() {
	s := p.s
	s.closed.Store(false)
	if p.portIsClosed {
		s.system.Root.Send(s.tree.listener, reopen{})
		p.portIsClosed = false
	}
	s.servesAlone.Store(true)
}
