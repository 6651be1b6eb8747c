// Package confirmed bounds the commits that a primary with synchronous replication can have acknowledged. It is pure.
//
// Such a primary's own WAL says little. While replication is broken, it fills with commits whose clients still wait, and with those of
// autovacuum, which never waits. A standby that lacks only these has lost nothing.
//
// For each interval between two probes in which a transaction has ended, the package asks how far enough synchronous standbys can have
// come (interval.go). The primary does not tell that to a role without privileges, nor of a standby that has left. The standbys' own
// answers then stand in, as far as they account for the primary's WAL senders (senders.go). Whoever is unknown may have confirmed everything.
package confirmed

import (
	"maps"
	"slices"
	"time"

	"fencepost/internal/role"
)

const (
	// outdatedAfter is the age from which an answer no longer stands in for the next one. An idle shard is probed once a second by default.
	outdatedAfter = 2 * time.Second
	// maxIntervals bounds how many intervals can wait for the answers of the standbys.
	maxIntervals = 64
)

// Bound is how far the acknowledged commits can reach.
type Bound struct {
	// Position is the WAL position below which they all lie.
	Position uint64
	// Ended is a count of transactions (role.Writing.Ended) that a server with that much WAL has reached, or 0.
	Ended uint64
}

// Ledger follows one primary and the other hosts of its shard. The zero value knows nothing.
type Ledger struct {
	hosts          hosts
	last           probe
	firstProbe     time.Time
	wasSynchronous bool       // at any probe of this primary
	closed         Bound      // of all that is not among the intervals
	intervals      []interval // the oldest first
	now            time.Time
}

// Expect names a host of the shard. Until that answers, it may have confirmed anything from before the first probe.
func (l *Ledger) Expect(name role.Host) {
	if l.hosts == nil {
		l.hosts = hosts{}
	}
	if _, isKnown := l.hosts[name]; !isKnown {
		l.hosts[name] = host{}
	}
}

// Keep forgets the hosts that are no longer listed.
func (l *Ledger) Keep(listed func(role.Host) bool) {
	maps.DeleteFunc(l.hosts, func(name role.Host, _ host) bool { return !listed(name) })
}

// Primary is the last probe of the primary, or zero.
func (l *Ledger) Primary() role.Observation { return l.last.Observation }

// Restart forgets the primary, because another one takes its place.
func (l *Ledger) Restart() {
	*l = Ledger{hosts: l.hosts}
	for _, name := range l.hosts.names() {
		l.hosts[name] = host{}.after(l.hosts[name].last)
	}
}

// Heard takes an answer of any host, the primary included.
func (l *Ledger) Heard(o role.Observation) {
	l.Expect(o.Host)
	before := l.hosts[o.Host]
	if o.LSN == 0 || o.SystemID == 0 || !o.Asked.After(before.last.Asked) {
		return
	}
	l.now = o.Answered
	l.hosts[o.Host] = before.after(o)
	l.last.findOwners(l.hosts)
	for n := range l.intervals {
		i := &l.intervals[n]
		if i.to.Asked.Equal(l.last.Asked) {
			i.to = l.last
		}
		if before.last.Asked.Before(i.to.Answered) || before.last.Verdict != o.Verdict {
			i.update(l.hosts)
		}
	}
}

// Lost says that the monitor has lost its connection to a host, which may have confirmed more since its last answer.
func (l *Ledger) Lost(name role.Host) {
	l.Expect(name)
	h := l.hosts[name]
	h.isLost = true
	l.hosts[name] = h
	for n := range l.intervals {
		if i := &l.intervals[n]; h.last.Asked.Before(i.to.Answered) && name != i.to.Host {
			i.update(l.hosts)
		}
	}
}

// HeardPrimary takes an answer of the primary, after Heard.
func (l *Ledger) HeardPrimary(o role.Observation) {
	if !o.Asked.After(l.last.Asked) {
		return
	}
	hasNewCommits := o.Ended != l.last.Ended
	if o.Source != role.Probe { // Only a probe lists the senders.
		isLeftToNextProbe := l.last.Asked.IsZero() || o.Synchronous && o.Asked.Sub(l.last.Asked) < outdatedAfter
		if hasNewCommits && !isLeftToNextProbe {
			l.closeAt(o)
		}
		return
	}
	i := interval{from: l.last, to: l.last.next(o, l.hosts)}
	l.last = i.to
	if i.isFirst() {
		l.firstProbe = o.Answered
	}
	l.wasSynchronous = l.wasSynchronous || o.Quorum != nil
	switch {
	case !hasNewCommits:
	case i.isSynchronous():
		i.update(l.hosts)
		l.add(i)
	default:
		l.closeAt(o)
	}
}

// Recall takes the bound that another process had for this primary at a time. This one knows the time since its first probe itself.
func (l *Ledger) Recall(position uint64, seen time.Time) {
	if !seen.After(l.firstProbe) {
		l.closed.Position = max(l.closed.Position, position)
	}
}

// closeAt counts all that the primary has written as acknowledged.
func (l *Ledger) closeAt(o role.Observation) {
	l.closed = Bound{Position: max(l.closed.Position, o.LSN), Ended: o.Ended}
	l.intervals = nil
}

func (l *Ledger) add(i interval) {
	if len(l.intervals) == maxIntervals {
		l.closed.Ended = l.bound().Ended
		l.closed.Position = max(l.closed.Position, l.intervals[0].certain)
		l.intervals = slices.Delete(l.intervals, 0, 1)
	}
	l.intervals = append(l.intervals, i)
}

// Bound returns false if the primary was never seen with synchronous replication. Its own WAL is the bound then.
func (l *Ledger) Bound() (Bound, bool) { return l.bound(), l.wasSynchronous }

func (l *Ledger) bound() Bound {
	b := l.closed
	for n := range l.intervals {
		b.Position = max(b.Position, l.intervals[n].positionAt(l.now))
	}
	for n := range l.intervals {
		if to := &l.intervals[n].to; to.Flushed <= b.Position {
			b.Ended = max(b.Ended, to.Ended)
		}
	}
	return b
}

// Promotion is a server that has left the primary's timeline.
type Promotion struct {
	Host role.Host
	// Fork is where it left, and Received how much of the primary's WAL it had by then.
	Fork, Received uint64
}

// Promotions lists the promoted servers whose fork is known.
func (l *Ledger) Promotions() (all []Promotion) {
	for _, name := range l.hosts.names() {
		h := l.hosts[name]
		// After a crash, a server reports the end of its own WAL in place of the fork.
		if h.isPromotedFrom(&l.last) && h.fork != 0 && h.fork <= l.last.Flushed {
			all = append(all, Promotion{name, h.fork, h.received})
		}
	}
	return all
}
