package supervisor

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"time"

	"fencepost/actors/admin"
	"fencepost/actors/frontend"
	"fencepost/cluster"
	"fencepost/internal/guard"
	"fencepost/internal/mono"
)

// A process parts from its clients in three steps: grace, linger and drain (docs/dev/decisions/0097-leaving.md). A further order to end
// cuts the present step short.

const (
	// leavingPeriod is how often a step checks whether it is over, and progressPeriod how often it logs that it is not.
	leavingPeriod  = 20 * time.Millisecond
	progressPeriod = 10 * time.Second
	// maxReportedApplications bounds the log of a shutdown, because clients choose their names.
	maxReportedApplications = 50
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

func (s *Fencepost) partFromClients(how admin.Shutdown) {
	s.drainBegan.Store(new(time.Now()))
	s.draining.Store(true)
	s.log.Info().Str("how", shutdownNames[how]).Msg("shutting down")
	if fleet := s.Fleet(); fleet != nil {
		s.system.Root.Send(fleet, &cluster.SetDraining{Draining: true})
	}
	if how != admin.Immediate {
		how = s.grace(how)
	}
	sharesPort := s.sockets.shared.Load()
	if how != admin.Immediate && sharesPort {
		makeWay(s)
		s.log.Info().Msg("this process has left the shared port")
	}
	s.closed.Store(true)
	if how != admin.Immediate {
		how = s.linger(how)
	}
	if how != admin.Immediate {
		how = s.drain(how)
	}
	if how != admin.Immediate && !sharesPort && s.clientsHaveAnotherWay() {
		// The last clients reconnect just now. libpq tries the next member after a refusal, but not after a connection that breaks.
		makeWay(s)
	}
}

// grace goes on as before for drain_grace, or until another order to end comes, and returns the last order: whoever sends
// clients here has to see first that they should go elsewhere.
func (s *Fencepost) grace(how admin.Shutdown) admin.Shutdown {
	d := s.config.Load().Fencepost.DrainGrace
	if d <= 0 {
		return how
	}
	s.log.Info().Dur("drain_grace", d).Msg("draining: new clients are accepted until drain_grace is over")
	over := time.NewTimer(d)
	defer over.Stop()
	select {
	case <-over.C:
	case how = <-s.ending:
	}
	return how
}

// linger serves the connected clients, so that their pools can replace the connections without an error. It returns the last order.
func (s *Fencepost) linger(how admin.Shutdown) admin.Shutdown {
	limit := s.lingerLimit()
	if limit == 0 || serving(s) == 0 {
		return how
	}
	if !s.clientsHaveAnotherWay() {
		s.log.Info().Msg("drain_linger is skipped: no successor or other member is ready")
		return how
	}
	if s.sockets.haveSuccessor() {
		s.sockets.leaveHTTP()
	}
	s.log.Info().Dur("drain_linger", limit).Int64("clients", serving(s)).Msg("lingering: connected clients are served until their pools replace them")
	began := time.Now()
	pings := frontend.NewPingRefusals(mono.Of(began), limit, serving(s))
	pings.SetOthersRefuse(began, s.Fleet() != nil) // Members that were stopped at the same moment have not said so yet.
	s.tree.toSessions(&frontend.Linger{Pings: pings})
	recheck := time.Tick(time.Second)
	return s.awaitClients(how, func() bool {
		select {
		case now := <-recheck:
			pings.SetOthersRefuse(now, s.anotherMemberDrains())
			return !s.clientsHaveAnotherWay()
		default:
			return time.Since(began) >= s.lingerLimit() // A reload may have shortened it.
		}
	})
}

func (s *Fencepost) lingerLimit() time.Duration {
	limit := s.Config().Fencepost.DrainLinger
	if s.sockets.replaced.Load() {
		return max(limit, s.parts.Linger)
	}
	return limit
}

// clientsHaveAnotherWay reports whether a successor on this port, or another member that is ready, takes logins.
func (s *Fencepost) clientsHaveAnotherWay() bool {
	if s.sockets.replaced.Load() {
		return true
	}
	if s.Fleet() == nil {
		return s.sockets.haveSuccessor()
	}
	isReady := func(m cluster.MemberRow) bool { return !m.Self && m.State == cluster.Alive && !m.Draining }
	return slices.ContainsFunc(s.describeFleet().Members, isReady)
}

func (s *Fencepost) anotherMemberDrains() bool {
	drains := func(m cluster.MemberRow) bool { return !m.Self && m.State == cluster.Alive && m.Draining }
	return s.Fleet() != nil && slices.ContainsFunc(s.describeFleet().Members, drains)
}

// haveSuccessor reports whether another process listens on the port that this one has left under so_reuseport.
func (b *sockets) haveSuccessor() bool {
	hasLeftPort := b.shared.Load() && !b.foreign.Load() && len(b.tcp) > 0
	if !hasLeftPort {
		return false
	}
	c, err := net.DialTimeout("tcp", b.tcp[0].Addr().String(), stopLimit)
	return err == nil && c.Close() == nil
}

// drain waits for the remaining clients until drain_timeout is over, and returns the last order.
func (s *Fencepost) drain(how admin.Shutdown) admin.Shutdown {
	settings := &s.Config().Fencepost
	isLimited := settings.DrainTimeout > 0
	if how == admin.WaitForServers {
		// Without a limit, a leader that holds its advisory lock for life would keep the process for ever.
		s.tree.toSessions(&frontend.Drain{KeepSessions: settings.LikePgBouncer, KeepLockHolders: isLimited})
	}
	began := time.Now()
	isOver := func() bool { return isLimited && time.Since(began) >= settings.DrainTimeout }
	how = s.awaitClients(how, isOver)
	if serving(s) > 0 && isOver() {
		s.log.Warn().Int64("clients", serving(s)).Msg("drain_timeout is over: the remaining sessions are ended")
	}
	return how
}

// DrainBegan implements survey.Process.
func (s *Fencepost) DrainBegan() (at time.Time, linger time.Duration) {
	if began := s.drainBegan.Load(); began != nil {
		return *began, s.Config().Fencepost.DrainGrace + s.lingerLimit()
	}
	return time.Time{}, 0
}

// awaitClients waits until every client but those of the console is gone, the step is over, or another order to end comes. It returns
// the last order. Cancel requests are served meanwhile, and so are admins on the Unix socket.
func (s *Fencepost) awaitClients(how admin.Shutdown, isOver func() bool) admin.Shutdown {
	progress := time.Tick(progressPeriod)
	for serving(s) > 0 && !isOver() {
		select {
		case <-time.After(leavingPeriod):
		case <-progress:
			s.log.Info().Int64("clients", serving(s)).Msg("waiting for clients to leave")
		case order := <-s.ending:
			return order
		}
	}
	return how
}

// serving is how many clients there are besides the console's.
func serving(s *Fencepost) int64 { return s.clients.Load() - s.tree.frontendDeps.Consoles.Load() }

// reportDrained logs whose sessions had to be ended, the most affected application first. Their pools are the ones to configure.
func (s *Fencepost) reportDrained() {
	replies := make(chan map[frontend.Application]int, len(s.tree.sessions))
	s.tree.toSessions(&frontend.DescribeDrained{Reply: replies})
	counts := map[frontend.Application]int{}
	total := 0
	for range s.tree.sessions {
		select {
		case ofLoop := <-replies:
			for application, count := range ofLoop {
				counts[application] += count
				total += count
			}
		case <-time.After(stopLimit):
			return
		}
	}
	applications := slices.SortedFunc(maps.Keys(counts), func(a, b frontend.Application) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a.Name, b.Name))
	})
	for _, a := range applications[:min(len(applications), maxReportedApplications)] {
		s.log.Info().Str("application_name", a.Name).Str("user", a.User).Str("database", a.Database).Int("sessions", counts[a]).Int("total", total).
			Msg("sessions ended by the shutdown")
	}
}
