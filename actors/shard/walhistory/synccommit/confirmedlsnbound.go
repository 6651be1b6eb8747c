package synccommit

import (
	"math"
	"slices"
	"time"

	"fencepost/internal/role"
)

// unknownLSN stands for the position of a standby that is not known, and so may have all the WAL.
const unknownLSN uint64 = math.MaxUint64

// probeInterval is the time between two probes of the primary. from is zero for the time before the first probe.
type probeInterval struct {
	from, to primaryProbe
	// certainBound is the highest WAL position that can have been acknowledged in the interval. likelyBound is that position if no standby
	// has advanced since its last answer.
	certainBound, likelyBound uint64
}

func (i *probeInterval) isFirst() bool { return i.from.Asked.IsZero() }

func (i *probeInterval) isSynchronous() bool {
	return i.to.Quorum != nil && (i.isFirst() || i.from.Quorum != nil)
}

func (i *probeInterval) update(all hostStates) {
	i.certainBound = intervalEstimate{i, all, i.to.Answered}.maxConfirmedLSN()
	i.likelyBound = intervalEstimate{i, all, i.to.Asked.Add(-observationTTL)}.maxConfirmedLSN()
}

// boundAt returns the highest WAL position that counts as acknowledged in the interval. Until the standbys have had observationTTL to
// answer a probe, it assumes that none has advanced since its last answer (likelyBound). Each new commit would otherwise count as
// acknowledged at first. After that time it returns certainBound.
func (i *probeInterval) boundAt(now time.Time) uint64 {
	if now.Sub(i.to.Answered) < observationTTL {
		return i.likelyBound
	}
	return i.certainBound
}

// intervalEstimate computes the highest WAL position that can have been acknowledged between two probes of the primary. It uses the hosts'
// answers to their own probes. The field since is the time of the oldest answer that still counts as current.
type intervalEstimate struct {
	*probeInterval
	hosts hostStates
	since time.Time
}

// maxConfirmedLSN is the highest position that enough synchronous standbys can have reached.
func (e intervalEstimate) maxConfirmedLSN() uint64 {
	needed := e.to.Quorum.Needed
	if !e.isFirst() {
		needed = min(needed, e.from.Quorum.Needed)
	}
	connected, unseen := e.connectedStandbyLSNs(), e.hostsWithUnseenSender()
	bySenders := quorumLSN(needed, slices.Concat(connected, e.departedStandbyLSNs(), e.maxLSNs(unseen)))
	// Each of the three lists in bySenders assumes the worst by itself, so one standby can be in several lists and make a quorum alone.
	// byStandbys limits that overcount.
	byStandbys := quorumLSN(needed, e.standbyLSNs(unseen))
	position := max(quorumLSN(needed, connected), min(bySenders, byStandbys))
	return min(position, e.to.Flushed)
}

// standbyLSNs returns one position for each standby that may have confirmed anything. A new WAL sender counts as one more standby, because
// PostgreSQL lets it make a quorum with the old sender that the same standby has left behind.
func (e intervalEstimate) standbyLSNs(unseen []role.Host) []uint64 {
	names := slices.Concat(e.from.senderOwners, unseen)
	slices.Sort(names)
	strangers := e.from.unlistedSenders + len(e.to.sendersNotIn(&e.from))
	return append(slices.Repeat([]uint64{unknownLSN}, strangers), e.maxLSNs(slices.Compact(names))...)
}

// connectedStandbyLSNs are the positions of the synchronous standbys that have a sender at the end of the interval.
func (e intervalEstimate) connectedStandbyLSNs() (positions []uint64) {
	hidden := 0
	for _, s := range e.to.senders() {
		mayHaveConfirmed := s.MayConfirm || e.from.sender(s.PID).MayConfirm || s.IsNamed && e.hasNewSenders()
		switch {
		case !mayHaveConfirmed:
		case s.Written == 0:
			hidden++
		default:
			positions = append(positions, s.Written)
		}
	}
	return append(positions, highestLSNs(hidden, e.senderOwnerLSNs(&e.to))...)
}

// hasNewSenders reports whether a WAL sender has appeared during the interval. A standby may then have reconnected, and a potential
// synchronous standby may have confirmed commits in its absence.
func (e intervalEstimate) hasNewSenders() bool { return len(e.to.sendersNotIn(&e.from)) > 0 }

// departedStandbyLSNs are the positions of the synchronous standbys whose sender has left during the interval.
func (e intervalEstimate) departedStandbyLSNs() (positions []uint64) {
	for _, name := range e.from.senderOwners {
		before, now := e.from.hosts[name], e.hosts[name]
		keptReceiver := now.last.Receiver == before.last.Receiver && !now.last.Asked.Before(e.to.Answered)
		if before.streamsAt(&e.from) && !keptReceiver {
			positions = append(positions, e.maxLSN(name))
		}
	}
	left := e.from.sendersNotIn(&e.to)
	if len(positions) < len(left) {
		positions = e.senderOwnerLSNs(&e.from) // it is not known whose senders have left
	}
	named := slices.DeleteFunc(left, func(s role.WALSender) bool { return !s.IsNamed })
	return highestLSNs(len(named), positions)
}

// hostsWithUnseenSender are the hosts that may have been served by a WAL sender which neither of the interval's two probes of the primary
// shows.
func (e intervalEstimate) hostsWithUnseenSender() (names []role.Host) {
	for _, name := range e.hosts.names() {
		before, now := e.from.hosts[name], e.hosts[name]
		isNoStandby := now.last.Verdict.OutOfRecovery() && !now.isPromotedFrom(&e.to)
		hadSender := slices.Contains(e.from.senderOwners, name) && before.streamsAt(&e.from)
		hasSender := now.streamsAt(&e.to) && e.hasCurrentObservation(now) && len(e.to.senders()) > 0
		isCounted := hadSender || hasSender
		hasAdvanced := e.isFirst() || now.receivedLSN > before.receivedLSN
		if hasAdvanced && !isNoStandby && !isCounted {
			names = append(names, name)
		}
	}
	return names
}

// senderOwnerLSNs are the positions of all standbys to which a probe's WAL senders may belong. An unlisted standby has unknownLSN.
func (e intervalEstimate) senderOwnerLSNs(p *primaryProbe) []uint64 {
	return append(slices.Repeat([]uint64{unknownLSN}, p.unlistedSenders), e.maxLSNs(p.senderOwners)...)
}

func (e intervalEstimate) maxLSNs(names []role.Host) (positions []uint64) {
	for _, name := range names {
		positions = append(positions, e.maxLSN(name))
	}
	return positions
}

// maxLSN is the most WAL that a host can have had at the end of the interval.
func (e intervalEstimate) maxLSN(name role.Host) uint64 {
	before, now := e.from.hosts[name], e.hosts[name]
	if now.isPromotedFrom(&e.to) {
		return now.receivedLSN
	}
	// A standby that has restarted shows only what it has replayed again so far, until it streams.
	hasRestarted := !before.last.Asked.IsZero() && !now.last.SameServer(before.last) && now.last.Receiver == 0
	if hasRestarted || now.last.SystemID != e.to.SystemID || !e.hasCurrentObservation(now) {
		return unknownLSN
	}
	return now.receivedLSN
}

// hasCurrentObservation reports whether a host's last answer is recent enough to give its position at the end of the interval.
func (e intervalEstimate) hasCurrentObservation(h hostState) bool {
	if h.isMonitorDisconnected {
		return !h.last.Asked.Before(e.to.Answered)
	}
	return !h.last.Asked.Before(e.since)
}

// quorumLSN returns the highest position that at least n of the positions have reached, or 0 if there are fewer than n.
func quorumLSN(n int, positions []uint64) uint64 {
	if len(positions) < n {
		return 0
	}
	return slices.Min(highestLSNs(n, positions))
}

// highestLSNs returns the n highest positions, or all if there are fewer.
func highestLSNs(n int, positions []uint64) []uint64 {
	slices.Sort(positions)
	return positions[max(0, len(positions)-n):]
}
