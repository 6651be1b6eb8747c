package hasim

import (
	"fmt"
	"slices"
	"time"
)

// A read sees what was acknowledged before it.

// snapshot is what a server had when it answered a read.
type snapshot struct {
	on      *server
	head    *record
	standby bool
}

// told notes that a write was acknowledged.
func (w *world) told(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r := w.records[text]; r != nil {
		r.acked = time.Now()
	}
}

// answered notes a read.
func (s *server) answered(text string) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.w.snapshots[text] = snapshot{s, s.wal.head, s.id.InRecovery}
}

// misses is the last commit of a history that was acknowledged before some time, if the snapshot lacks it.
func (s snapshot) misses(history *record, before time.Time) *record {
	for r := history; r != nil; r = r.prev {
		if !r.acked.IsZero() && r.acked.Before(before) {
			if s.head.has(r) {
				return nil
			}
			return r
		}
	}
	return nil
}

// serves reports whether the reign's server ran, out of recovery, at some moment since then.
func (r *reign) serves(since time.Time) bool {
	s := r.of
	return (r.ended.IsZero() || r.ended.After(since)) && (s.truthAt(since).up || slices.ContainsFunc(s.truth, func(t truth) bool { return t.up && t.at.After(since) }))
}

// saw judges a read that was answered. A commit that a failover has lost is on no server any more, so the measure is a primary: a standby
// has all that one of them had acknowledged, and that one is not a primary which the process must have left.
func (c *client) saw(text string, began time.Time) {
	w, p := c.w, c.at()
	grace := p.grace()
	w.mu.Lock()
	s, why := w.snapshots[text], "there was no primary"
	delete(w.snapshots, text)
	if s.standby {
		w.standbyReads++
	}
	fresh := !s.standby || slices.ContainsFunc(w.reigns, func(r *reign) bool {
		if !r.serves(began) || r.of == w.foreign {
			return false
		}
		if missed := s.misses(r.head, began); missed != nil {
			why = fmt.Sprintf("it misses %s at %X, which %s acknowledged at %v", missed.text, missed.lsn, r.of.addr, missed.acked.Sub(epoch))
			return false
		}
		left := p.deposed(written{on: r.of, timeline: r.timeline}, grace+time.Since(began))
		if left != "" {
			why = fmt.Sprintf("it has only what %s has, and %s", r.of.addr, left)
		}
		return left == ""
	})
	w.mu.Unlock()
	if !fresh {
		p.problem("%s: a stale read of %s on %s at %X, begun at %v: %s", c.name, text, s.on, s.head.lsn, began.Sub(epoch), why)
	}
}
