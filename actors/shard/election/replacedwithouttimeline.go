package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// Timelines normally show which of two writable servers is the newer primary. But copies of a server share a timeline, and Aurora has no
// timelines. This file detects a replaced primary in those cases, from DNS changes and from Aurora's promotions. Its results never elect a
// host by themselves. They can exclude a host, and a move of the primary's name can also lift a ban or end a hold (primaryNameMovedTo).

const (
	// dnsMoveSettleTime is how long a name must have stopped resolving to an address before the name counts as moved. DNS caches alternate
	// between the old and the new answer until the old answer expires, which takes 5 s for Aurora's endpoints. By then the name has also
	// been looked up again.
	dnsMoveSettleTime = 6 * time.Second
	// overtakenAnswerTimeout is how long a writable server has to answer after the promotion of a server that may belong to another Aurora
	// cluster.
	overtakenAnswerTimeout = 200 * time.Millisecond
)

// formerName is a name that no longer resolves to a host, with the time at which that was noticed.
type formerName struct {
	name string
	at   time.Time
}

// rivalPromotion records that another server was promoted while a host without timelines was writable. The zero value means that none was.
type rivalPromotion struct {
	promotedHost           role.Host
	ownStartTime           time.Time // of the overtaken server; Aurora restarts an instance to change its role
	seenAt, answerDeadline time.Time
}

// whyReplaced says why a host may not be the primary although timelines do not exclude it: another server has replaced it, or it is an
// unrelated clone. It returns "" if neither applies.
func whyReplaced(m *Machine, h *host) string {
	if why := m.whyNameMustSettle(h); why != "" {
		return why
	}
	for _, left := range h.formerNames {
		if m.now.Before(left.at.Add(dnsMoveSettleTime)) {
			continue
		}
		if heir := m.hosts.writerThatTookName(m.now, m.cfg.TTL, h, left); heir != nil {
			return fmt.Sprintf("the name %s no longer resolves to it, but to another writable server, %s", left.name, heir.Host)
		}
	}
	switch {
	case h.isOvertaken(m.now):
		return fmt.Sprintf("%s was promoted after it", h.overtaking.promotedHost)
	case m.lineage.isUnrelatedClone(h):
		return fmt.Sprintf("its instance %q is not in the last primary's cluster", h.rec.Evidence().Roster.Self)
	}
	return ""
}

// writerThatTookName returns the writable host to which h's former DNS name has moved. It returns nil if there is none. It ignores
// a host of the same cluster on another timeline, because timelines then decide between the two. A host of another cluster does count.
// That host is never elected, but the writes must not stay on h, where nobody expects them any more.
func (l shardHosts) writerThatTookName(now time.Time, ttl time.Duration, h *host, left formerName) *host {
	was := h.rec.Evidence()
	for _, other := range l {
		o := other.rec.Last()
		writes := other.answersAsWritable(now, ttl)
		if other != h && other.canRaiseFloor() && other.hasName(left.name) && writes && !o.SameServer(was) && (other.isForeign || o.Timeline == was.Timeline) {
			return other
		}
	}
	return nil
}

// answersAsWritable reports whether the host's last answer is recent and says that it takes writes, in whichever cluster.
func (h *host) answersAsWritable(now time.Time, ttl time.Duration) bool {
	o := h.rec.Last()
	return o.Verdict == role.Writable && o.Lacks() == "" && o.Asked.After(h.rec.Failure().At) && now.Before(o.Asked.Add(ttl))
}

func (h *host) hasName(name string) bool { return slices.Contains(h.names, name) }

// recordLostNames records as former names those names in before that the host no longer has. A host can lose a name and still stay in the
// host list under another name.
func (h *host) recordLostNames(now time.Time, before []string) {
	for _, name := range before {
		if !h.hasName(name) {
			h.addFormerName(now, name)
		}
	}
}

func (h *host) addFormerName(now time.Time, name string) {
	if name != "" && !slices.ContainsFunc(h.formerNames, func(d formerName) bool { return d.name == name }) {
		h.formerNames = append(h.formerNames, formerName{name, now})
	}
}

// dropRegainedNames removes the former names that resolve to the host again. It removes none for a host that has left DNS, because such a
// host is still listed under its last name.
func (h *host) dropRegainedNames() {
	h.formerNames = slices.DeleteFunc(h.formerNames, func(d formerName) bool { return !h.leftDNS && h.hasName(d.name) })
}

// trackAuroraPromotion follows the role of a server without timelines. When the server is promoted, it overtakes the other writable servers
// with its system identifier, which excludes them from the election. A server that it lists as an instance of its own cluster is overtaken
// at once, since a cluster has one writer. Any other server is overtaken unless it answers in time, because it may keep running beside a
// detached secondary of a global database. If neither server lists the other, it may be in a distant region, and gets unhealthy_after.
func trackAuroraPromotion(m *Machine, h *host, o role.Observation) {
	switch {
	case !o.NoTimelines, o.Asked.Before(h.rec.Last().Asked):
		return
	case o.Verdict == role.InRecovery:
		h.wasStandby = true
		h.overtaking = rivalPromotion{}
		return
	case o.Asked.After(h.overtaking.seenAt) && m.now.Before(h.overtaking.answerDeadline):
		h.overtaking = rivalPromotion{}
	}
	if o.Verdict != role.Writable || !h.wasStandby {
		return
	}
	h.wasStandby = false
	h.wasPromoted = true
	for _, other := range m.hosts {
		was := other.rec.Evidence()
		if other == h || !h.canRaiseFloor() || !was.NoTimelines || was.SameServer(o) || was.SystemID != o.SystemID || other.wasStandby || other.isOvertaken(m.now) {
			continue
		}
		other.overtaking = rivalPromotion{h.Host, was.Started, m.now, m.now.Add(overtakenAnswerTimeout)}
		switch {
		case was.Roster.Self == o.Roster.Self:
		case o.Roster.Contains(was.Roster.Self):
			other.overtaking.answerDeadline = m.now
		case !was.Roster.Contains(o.Roster.Self):
			other.overtaking.answerDeadline = m.now.Add(m.cfg.UnhealthyAfter)
		}
		m.on(other.Host, "", func(other *host) { other.rec.Doubt(m.now, string(h.Host)+" was promoted") })
	}
}

// isOvertaken reports whether another server's promotion has replaced this host's server, which has no timelines. A restart of the server
// ends that state.
func (h *host) isOvertaken(now time.Time) bool {
	t := h.overtaking
	return t.promotedHost != "" && !now.Before(t.answerDeadline) && t.ownStartTime.Equal(h.rec.Evidence().Started)
}

// isUnrelatedClone reports whether a writable Aurora host shares nothing with the last primary except the system identifier, which a clone
// inherits. That is so if neither lists the other's instance, they share no address or name, and the host was not seen as a standby.
func (last primaryLineage) isUnrelatedClone(h *host) bool {
	own := h.rec.Evidence().Roster
	return last.roster.Self != "" && own.Self != "" && !h.wasPromoted && !last.roster.Contains(own.Self) && !own.Contains(last.roster.Self) &&
		last.host != h.Host && !slices.ContainsFunc(last.names, h.hasName)
}

// primaryLineage holds the Aurora instances that the last primary listed, and the address and the names under which it was reached.
type primaryLineage struct {
	roster role.AuroraInstances
	host   role.Host
	names  []string
	move   nameMove // of one of these names
}

func (h *host) primaryLineage() primaryLineage {
	l := primaryLineage{roster: h.rec.Evidence().Roster, host: h.Host, names: slices.Clip(h.names)}
	for _, d := range h.formerNames {
		l.names = append(l.names, d.name)
	}
	return l
}

// primaryNameMovedTo reports whether a name of the last primary resolves to h instead of that primary. A name that has resolved to both at
// the same time does not count, because a service also drops the address of a server that merely restarts.
func (m *Machine) primaryNameMovedTo(h *host) bool {
	if h.sharedNameWithPrimary || h.Host == m.lineage.host {
		return false
	}
	old := m.findHost(m.lineage.host)
	return slices.ContainsFunc(m.lineage.names, func(name string) bool {
		leadsToOld := old != nil && !old.leftDNS && old.hasName(name)
		return name != "" && h.hasName(name) && !leadsToOld
	})
}

// primaryAddressMovedTo reports whether a virtual IP address that led to the last primary now leads to h's server. An address counts as
// virtual if either server also has another one. Otherwise it may just have been reused, as a pod's address is.
func (m *Machine) primaryAddressMovedTo(h *host) bool {
	var hasMoved, isVirtual bool
	for _, address := range m.hosts {
		isOldPrimary := address.lastIdentified.SameServer(m.route.lastElected)
		isPromoted := !isOldPrimary && address.lastIdentified.SameServer(h.rec.Evidence())
		switch {
		case isPromoted && address.ledToPrimary:
			hasMoved = true
		case isPromoted, isOldPrimary:
			isVirtual = true
		}
	}
	return hasMoved && isVirtual
}

// markPrimaryAddresses sets ledToPrimary on the hosts that lead to the elected server, and clears it on the others.
func (m *Machine) markPrimaryAddresses() {
	for _, h := range m.hosts {
		h.ledToPrimary = h.lastIdentified.SameServer(m.elected.rec.Evidence())
	}
}

// markHostsSharingPrimaryName sets sharedNameWithPrimary on each other host to which a name of the elected host also resolves.
func (m *Machine) markHostsSharingPrimaryName() {
	if m.elected.leftDNS {
		return
	}
	for _, h := range m.hosts {
		if h != m.elected && slices.ContainsFunc(m.elected.names, h.hasName) {
			h.sharedNameWithPrimary = true
		}
	}
}
