package routine

import "time"

// This file measures for how long clients go unserved. A gap begins when a client wants something, and ends when it has got it.
// Failed attempts do not end it. It grows only when the direct client writes, so an outage of the server is no part of it.

// maxWriteInterval is the most time that one write of the direct client vouches for.
const maxWriteInterval = 3 * workerPause

// gaps are those that have not ended yet.
type gaps struct {
	lengths     map[*client]time.Duration
	lastWrite   time.Time
	pausedUntil time.Time
}

// beginGap has no effect if the client is in a gap already.
func (r *record) beginGap(c *client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, hasBegun := r.gaps.lengths[c]; !hasBegun {
		r.gaps.lengths[c] = -c.ownTime
	}
}

func (r *record) endGap(c *client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.gaps.lengths, c)
}

// pauseUntil says that the operator makes clients wait on purpose. A later call replaces the time.
func (r *record) pauseUntil(end time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.gaps.pausedUntil = end
}

// addDirectWrite lengthens all gaps by the time since the previous write.
func (r *record) addDirectWrite() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	interval := min(now.Sub(r.gaps.lastWrite), maxWriteInterval)
	r.gaps.lastWrite = now
	if now.Before(r.gaps.pausedUntil) {
		return
	}
	tallies := r.current().tallies
	for c := range r.gaps.lengths {
		r.gaps.lengths[c] += interval
		t := tallies[c]
		t.longestGap = max(t.longestGap, r.gaps.lengths[c])
		tallies[c] = t
	}
}
