// Package synccommit finds an upper bound for the commits that a primary with synchronous replication can have acknowledged. It is pure.
//
// Such a primary's own WAL position says little. While replication is broken, the WAL fills with commits whose clients still wait, and with
// the commits of autovacuum, which never waits. A standby that lacks only these commits has lost nothing.
//
// For each interval between two probes in which a transaction has ended, the package asks which position enough synchronous standbys can
// have reached (confirmedlsnbound.go). The primary does not show a standby's position to a role without privileges, nor for a standby that has
// left. The standbys' own answers are then used instead, as far as they account for the primary's WAL senders (matchwalsenderstohosts.go). An unknown
// standby may have confirmed everything.
package synccommit

import (
	"maps"
	"slices"
	"time"

	"fencepost/internal/role"
)

const (
	// observationTTL is how long a host's answer is used in place of its next answer. An idle shard is probed once a second by default.
	observationTTL = 2 * time.Second
	// maxIntervals bounds how many intervals can wait for the answers of the standbys.
	maxIntervals = 64
)

// AcknowledgedBound is an upper bound, in the WAL, for the commits that a primary can have acknowledged to its clients.
type AcknowledgedBound struct {
	// LSN is the WAL position below which all acknowledged commits lie.
	LSN uint64
	// EndedTransactions is a count of transactions (role.Writing.Ended) that a server with that much WAL has reached, or 0.
	EndedTransactions uint64
}

// Tracker computes an AcknowledgedBound from the probes of one primary and of the other hosts of its shard. The zero value has seen no
// probe.
type Tracker struct {
	hosts          hostStates
	lastProbe      primaryProbe
	firstProbe     time.Time
	wasSynchronous bool              // at any probe of this primary
	closedBound    AcknowledgedBound // covers the time that intervals does not
	intervals      []probeInterval   // the oldest first
	now            time.Time
}

// RegisterHost adds a host of the shard. Until the host answers a probe, the tracker assumes that it may have confirmed, as a synchronous
// standby, any commit from before the first probe.
func (l *Tracker) RegisterHost(name role.Host) {
	if l.hosts == nil {
		l.hosts = hostStates{}
	}
	if _, isKnown := l.hosts[name]; !isKnown {
		l.hosts[name] = hostState{}
	}
}

// RetainHosts forgets the hosts that are no longer listed.
func (l *Tracker) RetainHosts(listed func(role.Host) bool) {
	maps.DeleteFunc(l.hosts, func(name role.Host, _ hostState) bool { return !listed(name) })
}

// LastPrimaryProbe is the last probe of the primary, or zero.
func (l *Tracker) LastPrimaryProbe() role.Observation { return l.lastProbe.Observation }

// ResetForNewPrimary forgets the primary, because another server replaces it. Only each host's last answer is kept.
func (l *Tracker) ResetForNewPrimary() {
	*l = Tracker{hosts: l.hosts}
	for _, name := range l.hosts.names() {
		l.hosts[name] = hostState{}.withObservation(l.hosts[name].last)
	}
}

// Observe records an answer of any host, the primary included.
func (l *Tracker) Observe(o role.Observation) {
	l.RegisterHost(o.Host)
	before := l.hosts[o.Host]
	if o.LSN == 0 || o.SystemID == 0 || !o.Asked.After(before.last.Asked) {
		return
	}
	l.now = o.Answered
	l.hosts[o.Host] = before.withObservation(o)
	l.lastProbe.matchSendersToHosts(l.hosts)
	for n := range l.intervals {
		i := &l.intervals[n]
		if i.to.Asked.Equal(l.lastProbe.Asked) {
			i.to = l.lastProbe
		}
		if before.last.Asked.Before(i.to.Answered) || before.last.Verdict != o.Verdict {
			i.update(l.hosts)
		}
	}
}

// MarkMonitorDisconnected records that the monitor has lost its connection to a host. The host may have confirmed more commits since its
// last answer.
func (l *Tracker) MarkMonitorDisconnected(name role.Host) {
	l.RegisterHost(name)
	h := l.hosts[name]
	h.isMonitorDisconnected = true
	l.hosts[name] = h
	for n := range l.intervals {
		if i := &l.intervals[n]; h.last.Asked.Before(i.to.Answered) && name != i.to.Host {
			i.update(l.hosts)
		}
	}
}

// ObservePrimary records an answer of the primary. Call it after Observe, with the same answer.
func (l *Tracker) ObservePrimary(o role.Observation) {
	if !o.Asked.After(l.lastProbe.Asked) {
		return
	}
	hasNewCommits := o.Ended != l.lastProbe.Ended
	if o.Source != role.Probe { // Only a probe lists the senders.
		isLeftToNextProbe := l.lastProbe.Asked.IsZero() || o.Synchronous && o.Asked.Sub(l.lastProbe.Asked) < observationTTL
		if hasNewCommits && !isLeftToNextProbe {
			l.assumeAllAcknowledged(o)
		}
		return
	}
	i := probeInterval{from: l.lastProbe, to: l.lastProbe.next(o, l.hosts)}
	l.lastProbe = i.to
	if i.isFirst() {
		l.firstProbe = o.Answered
	}
	l.wasSynchronous = l.wasSynchronous || o.Quorum != nil
	switch {
	case !hasNewCommits:
	case i.isSynchronous():
		i.update(l.hosts)
		l.addInterval(i)
	default:
		l.assumeAllAcknowledged(o)
	}
}

// AdoptOtherProcessBound adopts position, the AcknowledgedBound.LSN that another process had for this primary. seen is when that process had it. A
// bound from after this tracker's first probe is ignored, because the tracker covers that time itself.
func (l *Tracker) AdoptOtherProcessBound(position uint64, seen time.Time) {
	if !seen.After(l.firstProbe) {
		l.closedBound.LSN = max(l.closedBound.LSN, position)
	}
}

// assumeAllAcknowledged counts all that the primary has written as acknowledged.
func (l *Tracker) assumeAllAcknowledged(o role.Observation) {
	l.closedBound = AcknowledgedBound{LSN: max(l.closedBound.LSN, o.LSN), EndedTransactions: o.Ended}
	l.intervals = nil
}

func (l *Tracker) addInterval(i probeInterval) {
	if len(l.intervals) == maxIntervals {
		l.closedBound.EndedTransactions = l.computeBound().EndedTransactions
		l.closedBound.LSN = max(l.closedBound.LSN, l.intervals[0].certainBound)
		l.intervals = slices.Delete(l.intervals, 0, 1)
	}
	l.intervals = append(l.intervals, i)
}

// AcknowledgedBound returns how far the acknowledged commits can reach. It returns false if the primary was never seen with synchronous
// replication. The primary's own WAL position is the bound then.
func (l *Tracker) AcknowledgedBound() (AcknowledgedBound, bool) {
	return l.computeBound(), l.wasSynchronous
}

func (l *Tracker) computeBound() AcknowledgedBound {
	b := l.closedBound
	for n := range l.intervals {
		b.LSN = max(b.LSN, l.intervals[n].boundAt(l.now))
	}
	for n := range l.intervals {
		if to := &l.intervals[n].to; to.Flushed <= b.LSN {
			b.EndedTransactions = max(b.EndedTransactions, to.Ended)
		}
	}
	return b
}

// PromotedServer is a server that has left the primary's timeline.
type PromotedServer struct {
	Host role.Host
	// ForkLSN is where the server left the timeline, and ReceivedLSN is how much of the primary's WAL it had by then.
	ForkLSN, ReceivedLSN uint64
}

// PromotedServers lists the promoted servers whose fork position is known.
func (l *Tracker) PromotedServers() (all []PromotedServer) {
	for _, name := range l.hosts.names() {
		h := l.hosts[name]
		// After a crash, a server reports the end of its own WAL in place of the fork position.
		if h.isPromotedFrom(&l.lastProbe) && h.forkLSN != 0 && h.forkLSN <= l.lastProbe.Flushed {
			all = append(all, PromotedServer{name, h.forkLSN, h.receivedLSN})
		}
	}
	return all
}
