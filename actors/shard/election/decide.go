package election

import (
	"fmt"
	"slices"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// objection says why the host cannot be the primary, leaving aside how good its evidence is; "" if it can.
func (m *Machine) objection(h *host) string {
	if why := unfit(m, h); why != "" {
		return why
	}
	return m.sources.objection(h)
}

// unfit is the objection that the servers themselves give. A server without timelines may have no identifier either: it is the primary
// of a shard in which no host has one.
func unfit(m *Machine, h *host) string {
	o := h.rec.Evidence()
	switch s := h.rec.Strength(m.now, m.cfg.TTL); {
	case !m.hosts.roleAllowsElection(h):
		return "its configured role does not allow it to be the primary"
	case s == role.Demoted, s == role.None:
		return h.rec.Why(m.now, m.cfg.TTL)
	case o.SystemID != 0 && m.record.SystemID == 0:
		return fmt.Sprintf("its system identifier is %d, and the shard's is not known yet", o.SystemID)
	case o.SystemID != m.record.SystemID:
		return fmt.Sprintf("its system identifier is %d, not %d", o.SystemID, m.record.SystemID)
	case m.outnumberingSystemID() != 0:
		return m.whyOutnumbered()
	case m.MissedClusterCutover():
		return fmt.Sprintf("this member was absent when FORGET was run, and its fleet has since served another cluster, with system identifier %d",
			m.standing.fleetSystemID)
	case m.HasYielded() && !m.seats.bars(m.now, m.cfg.SeatTTL(), h): // While the other member is heard, its seat says more.
		return fmt.Sprintf("another member was last heard serving another cluster, with system identifier %d", m.standing.yieldedTo)
	case m.isWithdrawn(serverIDOf(o)):
		return withdrawnReason
	case o.Timeline < m.effectiveFloor():
		return fmt.Sprintf("its timeline %d is below the shard's floor, %d", o.Timeline, m.effectiveFloor())
	}
	return whyReplaced(m, h)
}

// decide elects. That the highest timeline wins is the floor's doing: it rises to every timeline seen, so that all hosts
// to which there is no objection are on the same one.
func (m *Machine) decide() {
	if m.elected != nil {
		if why := m.objection(m.elected); why != "" {
			m.unseat(why)
		}
	}
	if m.elected != nil && m.seats.outrank(m.now, m.cfg.SeatTTL(), m.elected) {
		why := fmt.Sprintf("%s; commits that %s has acknowledged since %s are not on %s", m.seats.why(), m.elected.Host,
			m.view.Since.UTC().Format("15:04:05.000 UTC"), m.seats.fleet.Host)
		m.emit(Outranked{m.elected.Host, why})
		m.unseat(why)
		m.record.Primary.Set(m.now, shardstate.ElectedPrimary{})
	}
	if m.liftObsoleteBans() {
		m.raiseFloor()
		m.decide() // a withdrawn server may have raised the floor above the primary
		return
	}
	m.updatePendingPromotion()
	waitsForFleet := m.awaitsFleet || m.isReadingFleetBacklog() || m.standing.isAwaitingFleetReport(m.now)
	if m.Waiting() || waitsForFleet && m.elected == nil {
		m.settleConflict(nil)
		return
	}
	if m.elected != nil {
		m.challenge()
	} else {
		m.choose()
	}
}

// static elects the first host of role any if nobody takes part in the election.
func (m *Machine) static() bool {
	var first *host
	for _, h := range m.hosts {
		if h.canRaiseFloor() {
			return false
		}
		if h.Role == RoleAny && first == nil {
			first = h
		}
	}
	if first == nil {
		return false
	}
	if m.elected != first {
		m.elect(first, fmt.Sprintf("%s is the shard's host, whatever its role", first.Host))
	}
	m.settleConflict(nil)
	return true
}

// elect is the one writer of elected: a host, or nil for none, and why.
func (m *Machine) elect(h *host, why string) {
	m.elected = h
	if h != nil {
		m.first = firstElection{}
	}
	m.seats.take(m.now, m.cfg.SeatTTL(), h)
	m.reasons = append(m.reasons, why)
}

func (m *Machine) unseat(why string) {
	m.elect(nil, fmt.Sprintf("%s is no longer the primary: %s", m.elected.Host, why))
}

func (m *Machine) seat(h *host) {
	o := h.rec.Evidence()
	var why string
	switch {
	case o.Verdict != role.ReadOnly:
		why = fmt.Sprintf("%s is writable", h.Host)
	case m.hosts.isOnlyServer(h):
		why = fmt.Sprintf("%s, the shard's only server, has been read-only for %v", h.Host, m.cfg.UnhealthyAfter)
	default:
		why = fmt.Sprintf("all other hosts are standbys of %s, which has been read-only for %v", h.Host, m.cfg.LongestClientWait)
	}
	if !o.NoTimelines {
		why += fmt.Sprintf(" on timeline %d", o.Timeline)
	}
	m.elect(h, why)
	m.accepted = WritableServerID{}
	m.banReplacedPrimary(serverIDOf(o))
	m.banStaleRivals(h)
	m.contest.SettleOnTimeline(o.Timeline)
	m.withdrawPromotionsAbove(o.SystemID, o.Timeline)
}

// challenge asks whether the elected host stays.
func (m *Machine) challenge() {
	proven := m.proven(m.elected)
	if m.doubted(m.elected) {
		switch successors := m.withoutHeldHosts(proven); {
		case len(successors) > 0 && m.silent(m.elected):
			m.yield(successors)
		case m.disputed(m.elected):
			m.contend(proven)
		default:
			m.settleConflict(nil)
		}
		return
	}
	m.contend(proven)
}

// contend sets the elected host against those proven beside it and those it was in conflict with before.
func (m *Machine) contend(proven []*host) {
	rivals := slices.DeleteFunc(m.stillThere(proven), func(h *host) bool { return h == m.elected || sameServer(h, m.elected) })
	if len(rivals) == 0 {
		m.settleConflict(nil)
		return
	}
	both := !m.doubted(m.elected) && slices.ContainsFunc(rivals, func(h *host) bool { return !m.doubted(h) })
	rivals = append([]*host{m.elected}, rivals...)
	if !m.disputed(m.elected) {
		for _, h := range rivals {
			m.probe(h) // Their next answers show that the others are copies: see banConcurrentWriters.
		}
	}
	if both && m.cfg.TwoWriters == Refuse {
		m.unseat("another server is writable on its timeline, and on_two_writers = refuse")
	}
	m.settleConflict(rivals)
}

// disputed reports whether the host is in a conflict.
func (m *Machine) disputed(h *host) bool { return slices.Contains(m.conflict.Hosts, h.Host) }

// yield lets the elected host, doubted and gone, go in favour of the one other server proven.
func (m *Machine) yield(rivals []*host) {
	if !oneServer(rivals) {
		if m.cfg.TwoWriters == Refuse {
			m.unseat("several other servers are writable on its timeline, and on_two_writers = refuse")
		}
		m.settleConflict(rivals)
		return
	}
	if m.seats.bars(m.now, m.cfg.SeatTTL(), rivals[0]) {
		return // it would have to go again at once
	}
	if m.elected.leftDNS {
		m.unseat("its address is gone, and another host is writable")
	} else {
		m.unseat(fmt.Sprintf("it has not responded for %v, and another host is writable", m.cfg.UnhealthyAfter))
	}
	m.seat(rivals[0])
	m.settleConflict(nil)
}

// silent reports whether the host's address left DNS, or nothing was heard from it for too long.
func (m *Machine) silent(h *host) bool {
	return h.leftDNS || !m.now.Before(h.rec.Heard().Add(m.cfg.UnhealthyAfter))
}

// choose elects when nobody is elected.
func (m *Machine) choose() {
	proven := m.proven(nil)
	if rivals := m.stillThere(proven); !oneServer(rivals) {
		if h := m.favourite(proven, rivals); h != nil && m.cfg.TwoWriters == Sitting && m.awaitedRival(h) == nil {
			m.seat(h)
		}
		m.settleConflict(rivals)
		return
	}
	m.settleConflict(nil)
	proven = m.withoutHeldHosts(proven)
	if len(proven) == 0 {
		proven = m.withoutHeldHosts(m.fresh())
	}
	if !oneServer(proven) {
		proven = nil
	}
	if h := m.route.choose(m, proven); h != nil && !m.seats.bars(m.now, m.cfg.SeatTTL(), h) && m.awaitedRival(h) == nil {
		m.seat(h)
	}
}

// favourite picks the one of several writable servers that has a claim to the seat: the fleet's primary, this member's last one, or
// the only one that has not lost a conflict. It returns nil if there is none, or if that one is not proven.
func (m *Machine) favourite(proven, rivals []*host) *host {
	proven = m.withoutHeldHosts(proven)
	if m.seats.rules(m.now, m.cfg.SeatTTL()) {
		proven = slices.DeleteFunc(proven, func(h *host) bool { return !m.isFleetPrimary(h.rec.Evidence()) })
		rivals = proven
	}
	if last := m.lastPrimary(); slices.Contains(proven, last) {
		return last
	}
	if len(proven) > 0 && oneServer(m.withoutHeldHosts(rivals)) {
		return proven[0]
	}
	return nil
}

// lastPrimary returns the host that was elected last, and nil if that is not known. From before a restart or a standstill of this
// process a host counts only while it answers with the cluster and the timeline that it had then.
func (m *Machine) lastPrimary() *host {
	if m.last != "" {
		return m.findHost(m.last)
	}
	if h := m.findHost(m.lastElectedID().Host); h != nil && serverIDOf(h.rec.Evidence()) == m.lastElectedID() {
		return h
	}
	return nil
}

// proven are the hosts but one that could be elected and are proven, in the order of the list.
func (m *Machine) proven(but *host) (hosts []*host) {
	for _, h := range m.hosts {
		if h != but && m.objection(h) == "" && !m.doubted(h) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// fresh are the hosts that could be elected although they are in doubt.
func (m *Machine) fresh() (hosts []*host) {
	for _, h := range m.hosts {
		if m.objection(h) == "" && h.rec.Electable(m.now, m.cfg.TTL) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// stillThere adds to the hosts proven those of a conflict that have not gone since: that one of two writers is slow to
// answer for a moment does not make the other one the primary.
func (m *Machine) stillThere(proven []*host) []*host {
	rivals := slices.Clone(proven)
	for _, name := range m.conflict.Hosts {
		h := m.findHost(name)
		if h == nil || slices.Contains(rivals, h) || m.objection(h) != "" || m.silent(h) {
			continue
		}
		rivals = append(rivals, h)
	}
	return rivals
}

// settleConflict says that there is one between the hosts, or none, if that is new.
func (m *Machine) settleConflict(hosts []*host) {
	if len(hosts) == 0 {
		if len(m.conflict.Hosts) > 0 {
			m.emit(ConflictOver{})
		}
		m.conflict = Conflict{}
		return
	}
	c := Conflict{Timeline: hosts[0].rec.Evidence().Timeline}
	for _, h := range hosts {
		c.Hosts = append(c.Hosts, h.Host)
	}
	slices.Sort(c.Hosts)
	if m.elected != nil {
		c.Elected = m.elected.Host
	}
	if !m.conflict.same(c.Hosts, c.Timeline, c.Elected) {
		m.emit(c)
	}
	m.conflict = c
}

// oneServer reports whether all the hosts are addresses of one server.
func oneServer(hosts []*host) bool {
	return !slices.ContainsFunc(hosts, func(h *host) bool { return h != hosts[0] && !sameServer(h, hosts[0]) })
}

func sameServer(a, b *host) bool { return a.rec.Evidence().SameServer(b.rec.Evidence()) }
