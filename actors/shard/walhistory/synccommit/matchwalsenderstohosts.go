package synccommit

import (
	"cmp"
	"maps"
	"slices"

	"fencepost/internal/role"
)

// A role without privileges cannot see which WAL sender belongs to which host. But if as many listed standbys stream as the primary has
// senders, nobody else gets the primary's WAL. That stays true when these standbys hang or disconnect, until a new sender appears.

// hostState is what the probes of one of the shard's listed hosts have shown about its replication.
type hostState struct {
	last role.Observation
	// receivedLSN is the most WAL that the server has had in recovery. Only ResetForNewPrimary lowers it, since a restore from a backup
	// does not take back what the server has confirmed.
	receivedLSN uint64
	// forkLSN is where the server's recovery ended, according to its first answer on its own timeline, or 0.
	forkLSN uint64
	// mayHaveLostSender is set if one of the primary's WAL senders has left since this server last received anything. The server's WAL
	// receiver may not have noticed that.
	mayHaveLostSender bool
	// isMonitorDisconnected is set if its monitor has lost the connection since the last answer.
	isMonitorDisconnected bool
}

type hostStates map[role.Host]hostState

func (all hostStates) names() []role.Host { return slices.Sorted(maps.Keys(all)) }

// withObservation returns the state updated with one more answer of the host.
func (h hostState) withObservation(o role.Observation) hostState {
	switch {
	case o.Verdict == role.InRecovery:
		h.receivedLSN = max(h.receivedLSN, o.LSN)
		h.mayHaveLostSender = h.mayHaveLostSender && o.LSN == h.last.LSN && o.Receiver == h.last.Receiver
	case !h.last.Verdict.OutOfRecovery() || h.last.Timeline != o.Timeline:
		h.forkLSN = o.Recovered
		h.receivedLSN = max(h.receivedLSN, cmp.Or(o.Recovered, o.Flushed))
	case o.Recovered != 0:
		h.forkLSN = min(h.forkLSN, o.Recovered) // the address may lead to another copy by now
	}
	h.last = o
	h.isMonitorDisconnected = false
	return h
}

func (h hostState) isPromotedFrom(p *primaryProbe) bool {
	return h.last.Verdict.OutOfRecovery() && h.last.SystemID == p.SystemID && h.last.Timeline > p.Timeline
}

// streamsAt reports whether the host had a WAL receiver at about the time of a probe, or later.
func (h hostState) streamsAt(p *primaryProbe) bool {
	isOfPrimary := h.last.SystemID == p.SystemID && h.last.Timeline <= p.Timeline
	return isOfPrimary && h.last.Receiver != 0 && p.Asked.Sub(h.last.Asked) < observationTTL
}

// primaryProbe is the result of one probe of the primary, with what is known about which hosts its WAL senders serve.
type primaryProbe struct {
	role.Observation
	// hosts are the states of the hosts at the time of the probe.
	hosts hostStates
	// Each WAL sender belongs to one of senderOwners, except for at most unlistedSenders senders, which may belong to unlisted hosts.
	senderOwners    []role.Host
	unlistedSenders int
}

func (p *primaryProbe) senders() []role.WALSender {
	if p.Quorum == nil {
		return nil
	}
	return p.Quorum.Senders
}

// sender returns the WAL sender with this process ID, or the zero value if the probe shows none.
func (p *primaryProbe) sender(pid string) role.WALSender {
	for _, s := range p.senders() {
		if s.PID == pid {
			return s
		}
	}
	return role.WALSender{}
}

// sendersNotIn lists the senders that another probe lacks.
func (p *primaryProbe) sendersNotIn(other *primaryProbe) []role.WALSender {
	return slices.DeleteFunc(slices.Clone(p.senders()), func(s role.WALSender) bool { return other.sender(s.PID).PID != "" })
}

// next returns the primaryProbe for o, the primary's next observation after p. If a WAL sender has left between the two, it marks every
// host in all as one that may have lost its sender.
func (p *primaryProbe) next(o role.Observation, all hostStates) primaryProbe {
	if o.Quorum == nil {
		return primaryProbe{Observation: o}
	}
	next := primaryProbe{Observation: o, hosts: maps.Clone(all), senderOwners: p.senderOwners}
	next.unlistedSenders = p.unlistedSenders + len(next.sendersNotIn(p))
	if len(p.sendersNotIn(&next)) > 0 {
		for _, name := range all.names() {
			h := all[name]
			h.mayHaveLostSender = true
			all[name] = h
		}
	}
	next.matchSendersToHosts(all)
	return next
}

// matchSendersToHosts records in senderOwners that the primary's WAL senders serve the standbys that stream now. It keeps the previous
// senderOwners if the new ones would leave more senders without a known host.
func (p *primaryProbe) matchSendersToHosts(all hostStates) {
	if p.Quorum == nil {
		return
	}
	var streaming []role.Host
	cascading := 0
	for _, name := range all.names() {
		h := all[name]
		if slices.ContainsFunc(streaming, func(other role.Host) bool { return all[other].last.SameServer(h.last) }) {
			continue
		}
		cascading += h.last.Senders
		if h.streamsAt(p) && !h.mayHaveLostSender {
			streaming = append(streaming, name)
		}
	}
	direct := max(0, len(streaming)-cascading)
	if unlisted := max(0, len(p.senders())-direct); unlisted <= p.unlistedSenders {
		p.senderOwners = streaming
		p.unlistedSenders = unlisted
	}
}
