package confirmed

import (
	"math"
	"slices"
	"time"

	"fencepost/internal/role"
)

// unknown is the position of somebody who may have everything.
const unknown uint64 = math.MaxUint64

// interval is the time between two probes of the primary. from is zero for the time before the first probe.
type interval struct {
	from, to probe
	// certain bounds what was acknowledged in the interval. likely does so if no standby has advanced since its last answer.
	certain, likely uint64
}

func (i *interval) isFirst() bool { return i.from.Asked.IsZero() }

func (i *interval) isSynchronous() bool {
	return i.to.Quorum != nil && (i.isFirst() || i.from.Quorum != nil)
}

func (i *interval) update(all hosts) {
	i.certain = estimate{i, all, i.to.Answered}.confirmed()
	i.likely = estimate{i, all, i.to.Asked.Add(-outdatedAfter)}.confirmed()
}

// positionAt gives the standbys a moment to answer. Each new commit would otherwise count as acknowledged at first.
func (i *interval) positionAt(now time.Time) uint64 {
	if now.Sub(i.to.Answered) < outdatedAfter {
		return i.likely
	}
	return i.certain
}

// estimate judges an interval by the answers that the hosts have given since a time.
type estimate struct {
	*interval
	hosts hosts
	since time.Time
}

// confirmed is the highest position that enough synchronous standbys can have reached.
func (e estimate) confirmed() uint64 {
	needed := e.to.Quorum.Needed
	if !e.isFirst() {
		needed = min(needed, e.from.Quorum.Needed)
	}
	connected, unseen := e.connected(), e.unseen()
	bySenders := reachedBy(needed, slices.Concat(connected, e.departed(), e.positions(unseen)))
	// Each of those lists assumes the worst by itself, so one standby can stand in several and make a quorum alone.
	byStandbys := reachedBy(needed, e.standbys(unseen))
	position := max(reachedBy(needed, connected), min(bySenders, byStandbys))
	return min(position, e.to.Flushed)
}

// standbys has one position for each standby that may have confirmed anything. A new sender counts as one more, because PostgreSQL
// lets it make a quorum with the one that its standby has left behind.
func (e estimate) standbys(unseen []role.Host) []uint64 {
	names := slices.Concat(e.from.owners, unseen)
	slices.Sort(names)
	strangers := e.from.unlisted + len(e.to.sendersNotIn(&e.from))
	return append(slices.Repeat([]uint64{unknown}, strangers), e.positions(slices.Compact(names))...)
}

// connected are the positions of the synchronous standbys that have a sender at the end of the interval.
func (e estimate) connected() (positions []uint64) {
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
	return append(positions, highest(hidden, e.ownersOf(&e.to))...)
}

// hasNewSenders reports whether a standby may have reconnected, so that a substitute has confirmed commits meanwhile.
func (e estimate) hasNewSenders() bool { return len(e.to.sendersNotIn(&e.from)) > 0 }

// departed are the positions of the synchronous standbys whose sender has left during the interval.
func (e estimate) departed() (positions []uint64) {
	for _, name := range e.from.owners {
		before, now := e.from.hosts[name], e.hosts[name]
		keptReceiver := now.last.Receiver == before.last.Receiver && !now.last.Asked.Before(e.to.Answered)
		if before.streamsAt(&e.from) && !keptReceiver {
			positions = append(positions, e.position(name))
		}
	}
	left := e.from.sendersNotIn(&e.to)
	if len(positions) < len(left) {
		positions = e.ownersOf(&e.from) // it is not known whose they were
	}
	named := slices.DeleteFunc(left, func(s role.Sender) bool { return !s.IsNamed })
	return highest(len(named), positions)
}

// unseen are the hosts that may have had a sender which neither probe shows.
func (e estimate) unseen() (names []role.Host) {
	for _, name := range e.hosts.names() {
		before, now := e.from.hosts[name], e.hosts[name]
		isNoStandby := now.last.Verdict.OutOfRecovery() && !now.isPromotedFrom(&e.to)
		hadSender := slices.Contains(e.from.owners, name) && before.streamsAt(&e.from)
		hasSender := now.streamsAt(&e.to) && e.isCurrent(now) && len(e.to.senders()) > 0
		isCounted := hadSender || hasSender
		hasAdvanced := e.isFirst() || now.received > before.received
		if hasAdvanced && !isNoStandby && !isCounted {
			names = append(names, name)
		}
	}
	return names
}

// ownersOf are the positions of all to whom the senders of a probe may belong.
func (e estimate) ownersOf(p *probe) []uint64 {
	return append(slices.Repeat([]uint64{unknown}, p.unlisted), e.positions(p.owners)...)
}

func (e estimate) positions(names []role.Host) (positions []uint64) {
	for _, name := range names {
		positions = append(positions, e.position(name))
	}
	return positions
}

// position is the most WAL that a host can have had at the end of the interval.
func (e estimate) position(name role.Host) uint64 {
	before, now := e.from.hosts[name], e.hosts[name]
	if now.isPromotedFrom(&e.to) {
		return now.received
	}
	// A standby that has restarted shows only what it has replayed again so far, until it streams.
	hasRestarted := !before.last.Asked.IsZero() && !now.last.SameServer(before.last) && now.last.Receiver == 0
	if hasRestarted || now.last.SystemID != e.to.SystemID || !e.isCurrent(now) {
		return unknown
	}
	return now.received
}

// isCurrent reports whether a host's last answer counts for the end of the interval.
func (e estimate) isCurrent(h host) bool {
	if h.isLost {
		return !h.last.Asked.Before(e.to.Answered)
	}
	return !h.last.Asked.Before(e.since)
}

// reachedBy is the highest position that n of them have reached, or 0.
func reachedBy(n int, positions []uint64) uint64 {
	if len(positions) < n {
		return 0
	}
	return slices.Min(highest(n, positions))
}

// highest returns the n highest positions, or all if there are fewer.
func highest(n int, positions []uint64) []uint64 {
	slices.Sort(positions)
	return positions[max(0, len(positions)-n):]
}
