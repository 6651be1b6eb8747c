package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// A standby may have been promoted while this process did not run, and the old primary may well answer sooner than the new one. The first
// election after a start or a standstill therefore waits for the other hosts, unless somebody who has kept running vouches for the writable
// server. Decision 0131 has the reasons.

// firstElection is the state of that wait. Its zero value means that a primary has been elected since.
type firstElection struct {
	isPending bool
	// deadline is unhealthy_after from the first answer of a server that is out of recovery. It is zero until that answer.
	deadline time.Time
	// predecessors are the primaries of the shards or processes that this one takes over from.
	predecessors []Vouched
}

// startFirstElectionTimer begins the wait with the first answer that could get a server elected. It must not begin at the start, because
// a monitor that has no password gets no answer before the first client has logged in.
func (m *Machine) startFirstElectionTimer(o role.Observation) {
	if m.first.isPending && m.first.deadline.IsZero() && o.Verdict.OutOfRecovery() {
		m.first.deadline = m.now.Add(m.cfg.UnhealthyAfter)
	}
}

// awaitedRival returns a host whose answer the election awaits before it elects the candidate, or nil.
func (m *Machine) awaitedRival(candidate *host) *host {
	// Aurora's instances share their storage, so an old writer cannot go on beside a new one.
	if !m.now.Before(m.first.deadline) || candidate.rec.Evidence().NoTimelines || m.isVouchedFor(candidate) {
		return nil
	}
	for _, h := range m.hosts {
		if h != candidate && h.mayHaveBeenPromoted() && !m.hosts.isUnusedAddress(h) {
			return h
		}
	}
	return nil
}

// mayHaveBeenPromoted reports whether a server may be running at the host, and has not told its role yet.
func (h *host) mayHaveBeenPromoted() bool {
	last := h.rec.Last()
	hasToldRole := last.Verdict != role.Unknown && last.Lacks() == ""
	return h.canRaiseFloor() && !hasToldRole && !h.isPortClosed && !h.hasNoAddress
}

// isVouchedFor reports whether there is a reason besides its own answer to take the host for the present primary.
func (m *Machine) isVouchedFor(h *host) bool {
	o := h.rec.Evidence()
	wasSeenPromoted := h.LastSeenAsStandby.After(m.askingSince)
	isPrimaryOfMember := m.isFleetPrimary(o) && m.isFromThisRun(m.seats.fleet.At)
	isPrimaryOfPredecessor := slices.ContainsFunc(m.first.predecessors, func(v Vouched) bool {
		return isRecordedPrimary(v.Primary, o) && m.isFromThisRun(v.At)
	})
	return wasSeenPromoted || isPrimaryOfMember || isPrimaryOfPredecessor || m.sources.vouchesFor(m, h) || serverIDOf(o) == m.accepted
}

// isFromThisRun reports whether another process's sighting of its primary is recent, and leaves no gap before this process began to probe.
// A standstill lasts longer than evidence_ttl, so no sighting from before it counts.
func (m *Machine) isFromThisRun(seen time.Time) bool {
	return m.askingSince.Sub(seen) < m.cfg.TTL && m.now.Sub(seen) < m.cfg.SeatTTL()
}

// isRecordedPrimary reports whether an answer comes from the primary of a record, at its address or at another one.
func isRecordedPrimary(p shardstate.ElectedPrimary, o role.Observation) bool {
	isSameRun := p.StartedMicros != 0 && p.StartedMicros == o.Started.UnixMicro()
	return p.SystemID == o.SystemID && p.Timeline == o.Timeline && (p.Host == o.Host || isSameRun)
}

// vouchesFor reports whether a cluster manager has named the host since this process began to probe. A source that trails does not count,
// because it goes on naming the old primary for a while after a promotion.
func (s *Sources) vouchesFor(m *Machine, h *host) bool {
	return s.names(h) && slices.ContainsFunc(s.reports, func(r *report) bool {
		return r.names(h) && r.ignored == "" && !r.Trails && !r.heard.Before(m.askingSince)
	})
}

// WhyFirstElectionWaits says which host's answer keeps a writable server from being elected, or returns "".
func (m *Machine) WhyFirstElectionWaits() string {
	if !m.first.isPending {
		return ""
	}
	for _, candidate := range m.withoutHeldHosts(m.fresh()) {
		if rival := m.awaitedRival(candidate); rival != nil {
			return fmt.Sprintf("%s is writable, but %s has not told its role yet, and may have been promoted while Fencepost was not running",
				candidate.Host, rival.Host)
		}
	}
	return ""
}
