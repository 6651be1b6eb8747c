package confirmed

import (
	"cmp"
	"maps"
	"slices"

	"fencepost/internal/role"
)

// Nothing tells a role without privileges which WAL sender belongs to which host. But if as many listed standbys stream as the primary
// has senders, nobody else gets its WAL. That stays true when they hang or disconnect, until a new sender appears.

// host is what a listed server has shown.
type host struct {
	last role.Observation
	// received is the most WAL that it has had in recovery. A restore from a backup does not take back what it has confirmed.
	received uint64
	// fork is where its recovery ended by its first answer on its own timeline, or 0.
	fork uint64
	// mayBeOrphaned is set if a sender has left since it last received anything. Its receiver may not have noticed that.
	mayBeOrphaned bool
	// isLost is set if its monitor has lost the connection since the last answer.
	isLost bool
}

type hosts map[role.Host]host

func (all hosts) names() []role.Host { return slices.Sorted(maps.Keys(all)) }

// after returns what is known with one more answer.
func (h host) after(o role.Observation) host {
	switch {
	case o.Verdict == role.InRecovery:
		h.received = max(h.received, o.LSN)
		h.mayBeOrphaned = h.mayBeOrphaned && o.LSN == h.last.LSN && o.Receiver == h.last.Receiver
	case !h.last.Verdict.OutOfRecovery() || h.last.Timeline != o.Timeline:
		h.fork = o.Recovered
		h.received = max(h.received, cmp.Or(o.Recovered, o.Flushed))
	case o.Recovered != 0:
		h.fork = min(h.fork, o.Recovered) // the address may lead to another copy by now
	}
	h.last = o
	h.isLost = false
	return h
}

func (h host) isPromotedFrom(p *probe) bool {
	return h.last.Verdict.OutOfRecovery() && h.last.SystemID == p.SystemID && h.last.Timeline > p.Timeline
}

// streamsAt reports whether the host had a WAL receiver at about the time of a probe, or later.
func (h host) streamsAt(p *probe) bool {
	isOfPrimary := h.last.SystemID == p.SystemID && h.last.Timeline <= p.Timeline
	return isOfPrimary && h.last.Receiver != 0 && p.Asked.Sub(h.last.Asked) < outdatedAfter
}

// probe is an answer of the primary, and what is known about its senders.
type probe struct {
	role.Observation
	// hosts are as they were at that time.
	hosts hosts
	// Each sender belongs to one of the owners, except for at most so many unlisted ones.
	owners   []role.Host
	unlisted int
}

func (p *probe) senders() []role.Sender {
	if p.Quorum == nil {
		return nil
	}
	return p.Quorum.Senders
}

// sender returns the zero value for a process that is not there.
func (p *probe) sender(pid string) role.Sender {
	for _, s := range p.senders() {
		if s.PID == pid {
			return s
		}
	}
	return role.Sender{}
}

// sendersNotIn lists the senders that another probe lacks.
func (p *probe) sendersNotIn(other *probe) []role.Sender {
	return slices.DeleteFunc(slices.Clone(p.senders()), func(s role.Sender) bool { return other.sender(s.PID).PID != "" })
}

// next returns the probe that follows p, and marks the hosts whose sender may have left in between.
func (p *probe) next(o role.Observation, all hosts) probe {
	if o.Quorum == nil {
		return probe{Observation: o}
	}
	next := probe{Observation: o, hosts: maps.Clone(all), owners: p.owners}
	next.unlisted = p.unlisted + len(next.sendersNotIn(p))
	if len(p.sendersNotIn(&next)) > 0 {
		for _, name := range all.names() {
			h := all[name]
			h.mayBeOrphaned = true
			all[name] = h
		}
	}
	next.findOwners(all)
	return next
}

// findOwners takes the standbys that stream now for the owners, unless they account for fewer senders than the present owners do.
func (p *probe) findOwners(all hosts) {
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
		if h.streamsAt(p) && !h.mayBeOrphaned {
			streaming = append(streaming, name)
		}
	}
	direct := max(0, len(streaming)-cascading)
	if unlisted := max(0, len(p.senders())-direct); unlisted <= p.unlisted {
		p.owners = streaming
		p.unlisted = unlisted
	}
}
