package election

import (
	"fmt"
	"time"

	"fencepost/internal/pgerr"
	"fencepost/internal/role"
)

// observed takes an answer in.
func (m *Machine) observed(o role.Observation) {
	if o.Source == role.Gossip {
		m.emit(Stale{o.Host, "what another member saw is not evidence"})
		return
	}
	m.on(o.Host, "observation", func(h *host) {
		switch {
		case o.Asked.IsZero(), o.Asked.After(m.now), !o.Answered.IsZero() && o.Answered.Before(o.Asked):
			m.bug("an observation of %s was asked at an impossible time", h.Host)
			if o.Verdict == role.Writable {
				o.Verdict = role.Unknown
			}
			o.Asked, o.Answered = m.now, m.now
		case !m.began.IsZero() && !o.Asked.After(m.began):
			m.emit(Stale{h.Host, "observation asked for before FORGET or a restart"})
			return
		}
		h.wasProbed = true
		h.rejectsMonitor = h.rejectsMonitor && o.Source != role.Probe
		m.startFirstElectionTimer(o)
		m.trackBannedServer(o)
		believed, newer := h.flows.believes(o)
		if !newer.Dialled.IsZero() {
			m.emit(Outrun{h.Host, newer})
		}
		if !believed { // but some server of the shard was seen on that timeline
			h.rec.Hear(m.at(o.Answered))
			if m.raisesFloor(o) {
				h.recordPromotion(o)
			}
			m.emit(Stale{h.Host, "observation on an older connection than one that shows another server"})
			return
		}
		isLatest := o.SystemID != 0 && !o.Asked.Before(h.lastIdentified.Asked)
		if isLatest && o.Verdict == role.InRecovery {
			m.holdSnapshot().Servers.UpdateStandbyAndCascadeHistory(m.holdServer(h), o)
		}
		if isLatest && h.name(o) || m.raisesFloor(o) {
			h.recordPromotion(o)
		}
		if isLatest {
			h.unreachableSince = time.Time{}
			m.contest.RecordWALPosition(m.holdSnapshot(), m.holdServer(h))
		}
		isForeign := o.SystemID != 0 && m.record.SystemID != 0 && o.SystemID != m.record.SystemID
		if h.Role != RoleAny && isForeign {
			m.refuseForeign(h, o)
			return
		}
		if o.SystemID != 0 {
			h.isForeign = false
		}
		if o.Verdict == role.InRecovery {
			h.formerNames = nil // of its time as the primary
		}
		if o.Verdict == role.Writable {
			m.trackWritableSince(h, o)
		}
		trackAuroraPromotion(m, h, o)
		h.trackReadOnlySince(o)
		// If the host is tolerated no longer, demoteUntoleratedReadOnly says why later in this step.
		if o.Verdict == role.ReadOnly && (m.hasReadOnlyEvidence(h) || m.toleratesReadOnly(h, o)) {
			h.rec.Tolerate(m.now, m.cfg.TTL, o)
			return
		}
		h.rec.Observe(m.now, m.cfg.TTL, o)
		if isLatest && o.Verdict == role.InRecovery {
			m.liftBan(h, "it is a standby again")
			m.record.PromotedBeforeForget.Remove(m.now, func(c WritableServerID) bool { return c.Host == h.Host })
			m.recordStandbySinceWithdrawal(o)
		}
	})
}

// raisesFloor reports whether an answer shows a server out of recovery whose timeline counts.
func (m *Machine) raisesFloor(o role.Observation) bool {
	return o.Verdict.OutOfRecovery() && o.SystemID != 0 && !m.isWithdrawn(serverIDOf(o))
}

// name keeps the host's last answer with an identifier. promotion: a server that is in recovery went over to a later timeline while it
// ran, which it does only if another one was promoted to that. A server that was restarted may have been promoted itself and withdrawn
// before anybody saw it. A standby whose receiver has ended shows an earlier timeline until it begins again: the latest one counts.
func (h *host) name(o role.Observation) (promotion bool) {
	if last := h.lastIdentified; o.Verdict == role.InRecovery && last.Verdict == role.InRecovery && last.Timeline != 0 && o.SameServer(last) {
		promotion = o.Timeline > last.Timeline
		o.Timeline = max(o.Timeline, last.Timeline)
	}
	h.lastIdentified = o
	return promotion
}

func (m *Machine) refuseForeign(h *host, o role.Observation) {
	h.rec.ObserveForeign(m.now, o)
	if !h.isForeign {
		m.emit(Foreign{h.Host, o.SystemID, m.record.SystemID})
	}
	h.isForeign = true
}

// refused demotes a host that refuses its reconnect right after a loss. A server that lets nobody in for another reason,
// such as too many connections or a wrong password, is alive: that is no more than a failure.
func (m *Machine) refused(h *host, e Refused) {
	mayBeOutdated := m.now.Before(m.retryUntil)
	h.wasProbed = h.wasProbed || !mayBeOutdated
	h.isPortClosed = e.Code == "" && !mayBeOutdated
	h.markUnreachable(m.at(e.At))
	switch {
	case e.Code != "" && e.Code != pgerr.CannotConnectNow:
		h.rec.Hear(m.at(e.At))
		h.rec.Fail(m.at(e.At), "it refused a connection with "+e.Code)
	case !e.AfterLoss:
		h.refusedAt = m.at(e.At)
		h.rejectsMonitor = false
		h.rec.Fail(m.at(e.At), refusal(e.Code))
	default:
		h.refusedAt = m.at(e.At)
		h.rejectsMonitor = false
		h.rec.RefusedAfterLoss(m.at(e.At), refusal(e.Code)+" right after one was lost")
	}
}

func refusal(code string) string {
	if code == "" {
		return "it refused a connection"
	}
	return "it refused a connection with " + code
}

// askAnew drops all evidence: the next election waits for the hosts as the first one does.
func (m *Machine) askAnew(why string) {
	m.began, m.waitUntil, m.dissent, m.last = m.now, m.now, "", ""
	m.askingSince = m.now
	m.elect(nil, why)
	for _, h := range m.hosts {
		heard := h.rec.Heard()
		*h = host{HostConfig: h.HostConfig, leftDNS: h.leftDNS, durableHostState: h.durableHostState}
		h.rec.Hear(heard)
		h.ClearObservations()
		if h.Role != RoleAny {
			m.awaitNewHost(h)
		}
	}
}

func (m *Machine) stoodStill(d time.Duration) {
	named := m.Named(nil)
	m.askAnew(fmt.Sprintf("this process was stalled for %v, so the hosts are checked again", d.Round(time.Millisecond)))
	m.hosts.keepNamed(named)
	// The standstill itself makes probes time out, and a refusal may have lain in its socket since: such a failure must not hide a server that was promoted meanwhile.
	m.retryUntil = m.waitUntil
	m.first = firstElection{isPending: true}
}

// Waiting reports whether the first election, after a start or a standstill, still waits for a host or a source.
func (m *Machine) Waiting() bool {
	if !m.now.Before(m.waitUntil) {
		return false
	}
	for _, h := range m.hosts {
		if !h.wasProbed && h.Role != RoleAny {
			return true
		}
	}
	return m.sources.awaited()
}

// Next is when a Tick can change something if nothing else happens before; zero: never. It may be in the past by the time
// it is asked for: then a Tick is due.
func (m *Machine) Next() time.Time {
	var next time.Time
	add := func(t time.Time) {
		if t.After(m.now) && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}
	if m.Waiting() {
		add(m.waitUntil)
	}
	if m.isReadingFleetBacklog() {
		add(m.backlogReadAt())
	}
	if m.standing.isAwaitingFleetReport(m.now) {
		add(m.standing.listenUntil)
	}
	add(m.first.deadline)
	add(m.route.waitUntil)
	add(m.lineage.move.settlesAt)
	m.sources.next(add)
	m.addHoldDeadlines(add)
	if m.seats.fleet.Host != "" {
		add(m.seats.fleet.At.Add(m.cfg.SeatTTL()))
	}
	for _, h := range m.hosts {
		add(h.rec.Expires(m.now, m.cfg.TTL))
		add(h.overtaking.answerDeadline)
		for _, d := range h.formerNames {
			add(d.at.Add(dnsMoveSettleTime))
		}
		if h == m.elected || len(m.conflict.Hosts) > 0 {
			add(h.rec.Heard().Add(m.cfg.UnhealthyAfter))
		}
	}
	return next
}
