package election

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/internal/role"
)

// Hosting providers make a server read-only when its disk fills, and its users must then connect to delete something. But a switchover can
// also begin with a read-only primary. A read-only primary is therefore tolerated only when waiting for another primary helps nobody. It is
// then elected like a writable server, and clients get the server's own errors. Decision 0048 has the reasons.

// trackReadOnlySince records when a host became read-only by its own settings. A writable answer clears that time only if it comes from a
// probe, because a pool's role or a client may have turned the setting off for its own session.
func (h *host) trackReadOnlySince(o role.Observation) {
	switch {
	case o.Verdict == role.ReadOnly && h.readOnlySince.IsZero():
		h.readOnlySince = o.Asked
	case o.Verdict == role.InRecovery, o.Verdict == role.Writable && o.Source == role.Probe && o.Asked.After(h.readOnlySince):
		h.readOnlySince = time.Time{}
	}
}

// toleratesReadOnly reports whether a read-only host may be treated as writable. The parameter answer is the host's latest observation.
func (m *Machine) toleratesReadOnly(h *host, answer role.Observation) bool {
	return !h.readOnlySince.IsZero() && m.whyReadOnlyNotTolerated(h, answer) == ""
}

// whyReadOnlyNotTolerated says why clients are not sent to a read-only host, as a clause that can follow "because". It returns "" if
// clients may be sent there.
func (m *Machine) whyReadOnlyNotTolerated(h *host, answer role.Observation) string {
	lasted := m.now.Sub(h.readOnlySince)
	if m.hosts.isOnlyServer(h) {
		if lasted < m.cfg.UnhealthyAfter {
			return fmt.Sprintf("that has not lasted for %v yet (unhealthy_after)", m.cfg.UnhealthyAfter)
		}
		return ""
	}
	if answer.Timeline < m.effectiveFloor() {
		return "another server was promoted"
	}
	// An operator's SWITCHOVER keeps clients from the elected host anyway, and must not end their sessions.
	if m.isPaused && !m.countsAsWritable(h) {
		return "a switchover is under way"
	}
	if report := m.sources.reportOfChange(m.now, h); report != nil {
		return report.says()
	}
	if other := m.possibleSuccessor(h, answer); other != nil {
		return fmt.Sprintf("%s does not answer as its standby", other.Host)
	}
	if m.cfg.LongestClientWait == 0 {
		return "query_wait_timeout has no limit for one of the shard's pools"
	}
	if lasted < m.cfg.LongestClientWait {
		return fmt.Sprintf("that has not lasted for %v yet (the longest query_wait_timeout of the shard's pools)", m.cfg.LongestClientWait)
	}
	return ""
}

// countsAsWritable reports whether a host has evidence for being the primary, even if that evidence is in doubt. A read-only host has such
// evidence while it is tolerated, that is, treated as writable because waiting for another primary would help nobody.
func (m *Machine) countsAsWritable(h *host) bool {
	strength := h.rec.Strength(m.now, m.cfg.TTL)
	return strength == role.Proven || strength == role.Doubted
}

// hasReadOnlyEvidence reports whether a host counts as writable although it has answered that it is read-only (see toleratesReadOnly).
func (m *Machine) hasReadOnlyEvidence(h *host) bool {
	return h.rec.Evidence().Verdict == role.ReadOnly && m.countsAsWritable(h)
}

// possibleSuccessor returns a host that is not known to be a standby of a read-only primary, or nil. Such a host may have been promoted.
func (m *Machine) possibleSuccessor(primary *host, answer role.Observation) *host {
	for _, other := range m.hosts {
		last := other.rec.Last()
		isRejected := last.Verdict.OutOfRecovery() && m.isWithdrawn(serverIDOf(last))
		if other == primary || last.SameServer(answer) || m.hosts.isUnusedAddress(other) || isRejected {
			continue
		}
		isStandby := last.Verdict == role.InRecovery && last.SystemID == answer.SystemID && last.Timeline <= answer.Timeline
		isConfirmed := isStandby && answer.Asked.Sub(last.Asked) < m.cfg.UnhealthyAfter
		if m.countsAsWritable(primary) {
			// A standby that restarts, or that a reload adds, must not interrupt the primary's clients.
			isConfirmed = isConfirmed || !other.wasProbed && m.Waiting()
		} else {
			isConfirmed = isConfirmed && last.Asked.After(other.rec.Failure().At) && last.Asked.After(other.unansweredAt)
		}
		if !isConfirmed {
			return other
		}
	}
	return nil
}

// isUnusedAddress reports whether a host has never answered, while an address of the same name in the other IP version has. A server that
// does not listen on IPv6 looks like this.
func (l shardHosts) isUnusedAddress(h *host) bool {
	return h.rec.Last().Asked.IsZero() && slices.ContainsFunc(l, func(other *host) bool {
		return other.Name == h.Name && other.isIPv6() != h.isIPv6() && !other.rec.Last().Asked.IsZero()
	})
}

func (h *host) isIPv6() bool { return strings.HasPrefix(string(h.Host), "[") }

// demoteUntoleratedReadOnly demotes each read-only host that was treated as writable and no longer qualifies for that. It does not wait for
// the host's next answer, because until then the host could overrule a cluster manager.
func (m *Machine) demoteUntoleratedReadOnly() {
	for _, h := range m.hosts {
		if !m.hasReadOnlyEvidence(h) {
			continue
		}
		if why := m.whyReadOnlyNotTolerated(h, h.rec.Evidence()); why != "" {
			m.on(h.Host, "", func(h *host) {
				h.rec.Demote(m.now, role.CauseReadOnly, "it is read-only by its own settings, and "+why)
			})
		}
	}
}

// recordReadOnlyService notes in the record whether the elected primary is read-only. The note outlasts the election, because what clients
// have written with BEGIN READ WRITE stays on that server.
func (m *Machine) recordReadOnlyService() {
	switch {
	case m.elected == nil:
	case m.elected.readOnlySince.IsZero():
		m.record.ServedReadOnly.Set(m.now, 0)
	default:
		m.record.ServedReadOnly.Set(m.now, m.elected.rec.Evidence().Timeline)
	}
}

// recordReadOnlyServiceOfPeer does the same for another member's primary. Each member counts the time by itself, and one that still waits
// would otherwise elect a promoted server for the whole fleet.
func (m *Machine) recordReadOnlyServiceOfPeer(e PeerServesReadOnly) {
	if m.elected == nil && e.SystemID == m.record.SystemID && e.Timeline > m.record.ServedReadOnly.Value {
		m.record.ServedReadOnly.Set(m.now, e.Timeline)
	}
}

// isReplacedWhileServedReadOnly reports whether the host is a read-only primary that has had clients, and another server has been promoted.
// Such a host holds the promotion as a writable one does. A primary that got no clients after it became read-only holds nothing, because
// that is how a switchover begins.
func (m *Machine) isReplacedWhileServedReadOnly(h *host) bool {
	last := h.lastIdentified
	wasServed := last.Timeline != 0 && last.Timeline == m.record.ServedReadOnly.Value
	return last.Verdict == role.ReadOnly && wasServed && last.Timeline < m.effectiveFloor()
}

// isOnlyServer reports whether h's server is the only server of the shard. Other addresses of h's name that have never answered do not
// count, since a name such as localhost may have addresses at which nobody listens.
func (l shardHosts) isOnlyServer(h *host) bool {
	return !slices.ContainsFunc(l, func(other *host) bool {
		last := other.rec.Last()
		unused := last.Asked.IsZero() && other.Name != "" && other.Name == h.Name
		return other != h && !unused && !last.SameServer(h.rec.Last())
	})
}

// isReadOnlyCandidate reports whether no host is elected, and h is read-only by its own settings but otherwise fit: its role, cluster and
// timeline allow its election, and no source excludes it. It does not check whether h is banned, or whether writes to h must wait after its
// promotion.
func isReadOnlyCandidate(m *Machine, h *host) bool {
	o := h.rec.Last()
	return m.elected == nil && !m.Waiting() && o.Verdict == role.ReadOnly && h.rec.Failure().At.Before(o.Asked) && m.hosts.roleAllowsElection(h) &&
		o.SystemID == m.record.SystemID && o.Timeline >= m.effectiveFloor() && m.sources.objection(h) == ""
}

// whyReadOnlyCandidateRefused says why a host that is read-only but otherwise fit for election (see isReadOnlyCandidate) is not treated as
// writable. It returns "" for any other host.
func (m *Machine) whyReadOnlyCandidateRefused(h *host) string {
	if !isReadOnlyCandidate(m, h) {
		return ""
	}
	return m.whyReadOnlyNotTolerated(h, h.rec.Last())
}
