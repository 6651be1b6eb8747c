package outcome

import "fencepost/internal/role"

// A standby does not tell an ordinary role from where it streams, and a clone of the primary has the same system identifier and
// timeline. So this file finds the Source of a stream by comparing the answers of both ends (decision 0024).

// traceBusyStreams takes an answer of a primary, and the one before it. A standby that has received WAL, and stands between the two
// positions, keeps step with that primary.
func (w *Witness) traceBusyStreams(before, primary role.Observation) {
	if serverOf(before) != serverOf(primary) {
		return
	}
	for _, h := range w.hostsInOrder() {
		keepsStep := before.Flushed <= h.stream.To && h.stream.To <= primary.Flushed
		if h.mayStreamFrom(primary) && h.stream.hasBroughtWAL() && keepsStep {
			h.stream.Source = serverOf(primary)
		}
	}
}

// traceIdleStreams is for standbys that have had nothing to receive. An idle clone has the primary's position too, so there must
// also be a WAL sender for each receiver.
func (w *Witness) traceIdleStreams(primary role.Observation) {
	spareSenders := primary.PrimarySenders
	for _, h := range w.hostsInOrder() {
		if h.last.Receiver != 0 {
			spareSenders += h.last.Senders - 1
		}
	}
	if spareSenders < 0 {
		return
	}
	for _, h := range w.hostsInOrder() {
		if h.mayStreamFrom(primary) && h.stream.To == primary.Flushed {
			h.stream.Source = serverOf(primary)
		}
	}
}

// recountIdleStreams runs when a standby answers for the first time. Its sender may have been counted for another standby.
func (w *Witness) recountIdleStreams() {
	for _, h := range w.hostsInOrder() {
		if !h.stream.hasBroughtWAL() {
			h.stream.Source = Server{}
		}
	}
	w.traceIdleStreams(w.primary)
}

// mayStreamFrom reports whether a primary had a WAL sender at a time when the host had its present receiver.
func (h *watchedHost) mayStreamFrom(primary role.Observation) bool {
	return h.last.Receiver != 0 && primary.PrimarySenders > 0 && !primary.Asked.Before(h.reconnected)
}
