package supervisor

import (
	"net"
	"slices"

	"fencepost/cluster"
)

// This file finds out who else takes logins while this process stops, and closes or reopens the way in for new clients.

// checkWay counts no member that is stopping itself, even if it serves alone. Two of those would send their clients to each other.
func (p *parting) checkWay() {
	isReady := func(m cluster.MemberRow) bool { return !m.Self && m.State == cluster.Alive && !m.Draining }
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
	}
	s.closed.Store(true)
}

func (p *parting) closePort() {
	if p.portIsClosed {
		return
	}
	makeWay(p.s)
	p.portIsClosed = true
	if p.s.sockets.shared.Load() {
		p.s.log.Info().Msg("this process has left the shared port")
	}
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
