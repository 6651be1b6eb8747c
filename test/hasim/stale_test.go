package hasim

import (
	"slices"
	"time"

	"fencepost/actors/shard"
	"fencepost/internal/role"
)

// The oracle's rule that no server which a member knew to lack acknowledged commits is elected without an operator or a manager.
// What a member knew follows from the answers that it was given, and not from what it made of them.

// oldCommit is the age from which a missing commit shows that a standby was out of date: the limit of docs/two-primaries.md,
// and the time that an answer takes.
func (w *process) oldCommit() time.Duration {
	if w.plan.holds {
		return 600 * time.Millisecond
	}
	return 2100 * time.Millisecond
}

// staleness is what a process has been shown of the commits that promoted servers lack. It is guarded by world.mu.
type staleness struct {
	primary   *reign                       // that the process has elected last
	positions []role.Observation           // that primary's answers since
	standbys  map[*server]role.Observation // each server's last answer in recovery
	copies    map[*reign]*staleCopy
}

// staleCopy is a promoted server that lacks an old commit.
type staleCopy struct {
	of      *reign
	missing *record
	seen    time.Time // when it first answered as promoted
	// contested is when the old primary answered as writable after that. Until then this may be an ordinary failover.
	contested time.Time
}

func newStaleness() staleness {
	return staleness{standbys: map[*server]role.Observation{}, copies: map[*reign]*staleCopy{}}
}

// inherit takes over what an earlier process has known for some time.
func (k *staleness) inherit(old *staleness, age time.Duration) {
	for promoted, c := range old.copies {
		if c.knownFor(age) {
			k.copies[promoted] = c
		}
	}
}

func (c *staleCopy) knownFor(d time.Duration) bool {
	return c != nil && !c.contested.IsZero() && time.Since(c.contested) >= d
}

// noteStaleness takes in an answer.
func (w *process) noteStaleness(m role.Observation, v *shard.View) {
	w.mu.Lock()
	defer w.mu.Unlock()
	k, s := &w.stale, w.answerer(m)
	if !w.withHolds || s == nil || m.SystemID != ourCluster {
		return
	}
	if m.Verdict == role.InRecovery {
		k.standbys[s] = m
	}
	isCurrent := s.writes() && s.id.Started == m.Started.UnixMicro()
	if m.Verdict != role.Writable || !isCurrent {
		return
	}
	reign := s.wal.reign
	if string(m.Host) == v.Elected && reign != k.primary {
		k.primary = reign
		k.positions = nil
	}
	if reign == k.primary {
		k.positions = append(k.positions, m)
	}
	for _, c := range k.copies {
		if c.of == reign && c.contested.IsZero() && m.Asked.After(c.seen) {
			c.contested = time.Now()
		}
	}
	if k.primary != nil && reign.timeline > k.primary.timeline && k.copies[reign] == nil {
		k.judge(s, m, w.oldCommit())
	}
}

// judge compares a promoted server with what the primary had shown well before that server was last seen as a standby.
func (k *staleness) judge(s *server, m role.Observation, oldCommit time.Duration) {
	asStandby := k.standbys[s]
	if !asStandby.SameServer(m) {
		return // It has restarted, and no longer says where its recovery ended.
	}
	var shown uint64
	for _, p := range k.positions {
		if asStandby.Asked.Sub(p.Answered) > oldCommit {
			shown = max(shown, p.Flushed)
		}
	}
	for r := k.primary.head; !s.wal.head.has(r); r = r.prev {
		if r.lsn <= shown && r.lsn > m.Recovered && !r.acked.IsZero() {
			k.copies[s.wal.reign] = &staleCopy{of: k.primary, missing: r, seen: time.Now()}
			return
		}
	}
}

// forgetStaleness notes a FORGET. Beside a healthy old primary it rejects the copy. Otherwise it may be the operator's word for the
// copy, as after a restore. With world.mu held.
func (w *process) forgetStaleness() {
	w.stale.primary = nil
	since := time.Now().Add(-settled)
	for _, q := range w.members {
		for promoted, c := range q.stale.copies {
			old := c.of.of
			i := incident{on: old, since: since}
			isThere := old.wal.reign == c.of && old.well(since) && !i.refused() && !i.readdressed()
			if !isThere || c.contested.IsZero() {
				delete(q.stale.copies, promoted)
			}
		}
	}
}

// electsStale complains if this member, or one that it hears, knew what an elected server lacks. With world.mu held.
func (w *process) electsStale(s *server, v *shard.View) {
	promoted := s.wal.reign
	defer delete(w.stale.copies, promoted)
	if promoted != w.stale.primary { // It may hang before its next answer.
		w.stale.primary = promoted
		w.stale.positions = nil
	}
	for _, q := range w.members {
		c := q.stale.copies[promoted]
		knew := c.knownFor(0)
		if q != w {
			knew = c.knownFor(contact) && !w.excused(heedsItsFleet, incident{peer: q, since: time.Now().Add(-contact)})
		}
		if knew && !w.somebodyChose(s, s.promoted) && !w.hasGainedStandby(s) {
			w.problem("%s is elected, and %swas shown since %v that it lacks the commit at %X: %s", v.Elected, q.name, c.contested.Sub(epoch), c.missing.lsn, v.Why)
			return
		}
	}
}

// hasGainedStandby reports whether somebody has pointed a standby at a promoted server. With world.mu held.
func (w *world) hasGainedStandby(promoted *server) bool {
	follows := func(t truth) bool {
		return t.id.InRecovery && t.id.Timeline == promoted.id.Timeline && !t.at.Before(promoted.promoted)
	}
	return slices.ContainsFunc(w.servers, func(s *server) bool { return s != promoted && slices.ContainsFunc(s.truth, follows) })
}
