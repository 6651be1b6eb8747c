package election

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/internal/role"
)

// Providers make a server read-only when its disk fills, and its users have to delete something. But a switchover can begin in the same
// way. So a read-only primary is tolerated only when waiting for another one helps nobody. It is then elected like a writable server, and
// clients get its own errors. Decision 0048 has the reasons.

// noteReadOnly keeps since when a host has been read-only by its own settings. Only a probe ends that: a pool's role or a client may
// have turned the setting off for itself.
func (h *host) noteReadOnly(o role.Observation) {
	switch {
	case o.Verdict == role.ReadOnly && h.readOnly.IsZero():
		h.readOnly = o.Asked
	case o.Verdict == role.InRecovery, o.Verdict == role.Writable && o.Source == role.Probe && o.Asked.After(h.readOnly):
		h.readOnly = time.Time{}
	}
}

// tolerates reports whether a host counts as writable while it is read-only. answer is the host's latest one.
func (m *Machine) tolerates(h *host, answer role.Observation) bool {
	return !h.readOnly.IsZero() && m.whyNotTolerated(h, answer) == ""
}

// whyNotTolerated says why clients are not sent to a host that is read-only, as a clause that can follow "because". It is "" if they may be.
func (m *Machine) whyNotTolerated(h *host, answer role.Observation) string {
	lasted := m.now.Sub(h.readOnly)
	if m.hosts.only(h) {
		if lasted < m.cfg.UnhealthyAfter {
			return fmt.Sprintf("that has not lasted for %v yet (unhealthy_after)", m.cfg.UnhealthyAfter)
		}
		return ""
	}
	if answer.Timeline < m.bar() {
		return "another server was promoted"
	}
	// A pause keeps clients from the elected host anyway, and must not end their sessions.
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

// countsAsWritable reports whether a host has evidence for being the primary. A read-only host has it while it is tolerated.
func (m *Machine) countsAsWritable(h *host) bool {
	strength := h.rec.Strength(m.now, m.cfg.TTL)
	return strength == role.Proven || strength == role.Doubted
}

// hasReadOnlyEvidence reports whether a host counts as writable by a read-only answer that was tolerated.
func (m *Machine) hasReadOnlyEvidence(h *host) bool {
	return h.rec.Evidence().Verdict == role.ReadOnly && m.countsAsWritable(h)
}

// possibleSuccessor returns a host that is not known to be a standby of a read-only primary, or nil. Such a host may have been promoted.
func (m *Machine) possibleSuccessor(primary *host, answer role.Observation) *host {
	for _, other := range m.hosts {
		last := other.rec.Last()
		if other == primary || last.SameServer(answer) || m.hosts.isUnusedAddress(other) {
			continue
		}
		isStandby := last.Verdict == role.InRecovery && last.SystemID == answer.SystemID && last.Timeline <= answer.Timeline
		isConfirmed := isStandby && answer.Asked.Sub(last.Asked) < m.cfg.UnhealthyAfter
		if m.countsAsWritable(primary) {
			// A standby that restarts, or that a reload adds, must not interrupt the primary's clients.
			isConfirmed = isConfirmed || !other.answered && m.Waiting()
		} else {
			isConfirmed = isConfirmed && last.Asked.After(other.rec.Failure().At) && last.Asked.After(other.unansweredAt)
		}
		if !isConfirmed {
			return other
		}
	}
	return nil
}

// isUnusedAddress reports whether a host has never answered, while its name leads to a server by the other version of IP. That is how
// a server looks that does not listen on IPv6.
func (l hosts) isUnusedAddress(h *host) bool {
	return h.rec.Last().Asked.IsZero() && slices.ContainsFunc(l, func(other *host) bool {
		return other.Name == h.Name && other.isIPv6() != h.isIPv6() && !other.rec.Last().Asked.IsZero()
	})
}

func (h *host) isIPv6() bool { return strings.HasPrefix(string(h.Host), "[") }

// demoteUntolerated takes back the evidence of each read-only host that is tolerated no longer. Waiting for the host's next answer would
// let it pass for a writable old primary meanwhile, which could hold a promotion or overrule a cluster manager.
func (m *Machine) demoteUntolerated() {
	for _, h := range m.hosts {
		if !m.hasReadOnlyEvidence(h) {
			continue
		}
		if why := m.whyNotTolerated(h, h.rec.Evidence()); why != "" {
			m.on(h.Host, "", func(h *host) {
				h.rec.Demote(m.now, role.CauseReadOnly, "it is read-only by its own settings, and "+why)
			})
		}
	}
}

// only reports whether the shard has no server but h's. A name may have addresses at which nobody listens, as localhost has.
func (l hosts) only(h *host) bool {
	return !slices.ContainsFunc(l, func(other *host) bool {
		last := other.rec.Last()
		unused := last.Asked.IsZero() && other.Name != "" && other.Name == h.Name
		return other != h && !unused && !last.SameServer(h.rec.Last())
	})
}

// reader reports whether a host would be elected if it were not read-only by its own settings, while nobody is.
func reader(m *Machine, h *host) bool {
	o := h.rec.Last()
	return m.elected == nil && !m.Waiting() && o.Verdict == role.ReadOnly && h.rec.Failure().At.Before(o.Asked) && m.hosts.electable(h) &&
		o.SystemID == m.record.SystemID && o.Timeline >= m.bar() && m.sources.objection(h) == ""
}

// whyOnlyReader is whyNotTolerated for a reader, and "" for any other host.
func (m *Machine) whyOnlyReader(h *host) string {
	if !reader(m, h) {
		return ""
	}
	return m.whyNotTolerated(h, h.rec.Last())
}
