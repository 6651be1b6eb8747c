package supervisor

import (
	"context"
	"net"
	"slices"
	"time"

	"fencepost/cluster"
	"fencepost/internal/guard"
)

// This file finds out who else takes logins while this process stops, and closes or reopens the way in for new clients.

const (
	// loneLoginsLimit takes the place of loginsLimit while nobody else takes logins, because new clients are refused for that time.
	loneLoginsLimit = 250 * time.Millisecond
	// loginsPeriod is how often the process checks whether the logins under way have ended.
	loginsPeriod = 10 * time.Millisecond
)

// watchMembers keeps unreadyMembers up to date until ctx ends. It waits only briefly for the first answers, because a member may be frozen.
func (p *parting) watchMembers(ctx context.Context) {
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
	case <-time.After(wayPeriod):
	}
}

// checkWay counts no member that is stopping itself, even if it serves alone. Two of those would send their clients to each other.
func (p *parting) checkWay() {
	unready := p.unreadyMembers.Load()
	isReady := func(m cluster.MemberRow) bool {
		saysItIsUnready := unready != nil && slices.Contains(*unready, m.Boot)
		return !m.Self && m.State == cluster.Alive && !m.Draining && !saysItIsUnready
	}
	switch s := p.s; {
	case s.sockets.replaced.Load():
		p.hasAnotherWay = true
	case s.trapsNewClients():
		p.hasAnotherWay = false
	case s.Fleet() == nil:
		p.hasAnotherWay = p.hasSuccessorOnPort()
	default:
		p.hasAnotherWay = slices.ContainsFunc(s.describeFleet().Members, isReady)
	}
}

// trapsNewClients reports whether they would wait at systemd's socket instead of trying another member. A drain_grace shows that a
// load balancer sends them elsewhere.
func (s *Fencepost) trapsNewClients() bool {
	return s.parts.Inherited.Activated && s.Config().Fencepost.DrainGrace == 0
}

// lookForSuccessor has to leave a port under so_reuseport, or its connection might reach this process.
func (p *parting) lookForSuccessor() {
	s := p.s
	if s.Fleet() == nil && s.sockets.reusePort() {
		p.closePort()
	}
	p.checkWay()
	if !p.hasAnotherWay && s.lingerLimit() > 0 && serving(s) > 0 {
		s.log.Info().Msg("drain_linger is skipped: no successor or other member is ready")
	}
}

// hasSuccessorOnPort reports whether another process listens on the port that this one has left under so_reuseport.
func (p *parting) hasSuccessorOnPort() bool {
	if !p.portIsClosed || !p.s.sockets.reusePort() {
		return false
	}
	c, err := net.DialTimeout("tcp", p.s.sockets.tcp[0].Addr().String(), stopLimit)
	return err == nil && c.Close() == nil
}

// reusePort reports whether other processes may have sockets of their own on the same TCP port.
func (b *sockets) reusePort() bool { return b.shared.Load() && !b.foreign.Load() && len(b.tcp) > 0 }

// refuseLogins still admits admins on the Unix socket, and cancel requests wherever the process listens.
func (p *parting) refuseLogins() {
	s := p.s
	s.servesAlone.Store(false)
	if s.sockets.shared.Load() || s.Config().Fencepost.DrainClosePort {
		p.closePort()
		p.awaitLogins()
	}
	s.closed.Store(true)
}

func (p *parting) closePort() {
	if p.portIsClosed {
		return
	}
	stopAccepting(p.s)
	p.portIsClosed = true
	if p.s.sockets.shared.Load() {
		p.s.log.Info().Msg("this process has left the shared port")
	}
}

// awaitLogins follows closePort, and waits until the clients that have connected are logged in or refused. A further order to end cuts it
// short, and the next step too.
func (p *parting) awaitLogins() {
	began := time.Now()
	recheck := time.Tick(wayPeriod)
	// It takes two checks without a login, because a client may be on its way from the listener to its session.
	for quietChecks := 0; quietChecks < 2 && len(p.s.ending) == 0 && time.Since(began) < p.loginsLimit(); {
		quietChecks++
		if yieldPort(p.s) {
			quietChecks = 0
		}
		select {
		case <-time.After(loginsPeriod):
		case <-recheck:
			p.checkWay()
		}
	}
}

func (p *parting) loginsLimit() time.Duration {
	if p.hasAnotherWay {
		return loginsLimit
	}
	return loneLoginsLimit
}

func (p *parting) takeLogins() {
	s := p.s
	s.closed.Store(false)
	if p.portIsClosed {
		s.system.Root.Send(s.tree.listener, reopen{})
		p.portIsClosed = false
	}
	s.servesAlone.Store(true)
}
