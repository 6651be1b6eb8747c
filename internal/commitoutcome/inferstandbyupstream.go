package commitoutcome

import "fencepost/internal/role"

// An unprivileged role cannot see from which server a standby streams, and a clone of the primary has the same system identifier and
// timeline. So this file infers WALRangeOfOneStream.Upstream by comparing the probes of the standby and of the primary (decision 0024).

// inferBusyUpstreams works out which of the standbys that have received WAL get it from this primary, and records the primary as their
// upstream. before and primary are two successive probes of that primary. A standby whose position lies between their two flushed positions
// keeps step with the primary.
func (w *FailoverHistory) inferBusyUpstreams(before, primary role.Observation) {
	if primaryRunOf(before) != primaryRunOf(primary) {
		return
	}
	for _, h := range w.hostsInOrder() {
		keepsStep := before.Flushed <= h.stream.To && h.stream.To <= primary.Flushed
		if h.mayStreamFrom(primary) && h.stream.hasBroughtWAL() && keepsStep {
			h.stream.Upstream = primaryRunOf(primary)
		}
	}
}

// inferIdleUpstreams records this primary as the upstream (the origin of the WAL) of the standbys that are exactly at its flushed position,
// even if they have had nothing to receive. An idle clone of the primary has that position too, so there must also be a WAL sender for each
// WAL receiver.
func (w *FailoverHistory) inferIdleUpstreams(primary role.Observation) {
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
			h.stream.Upstream = primaryRunOf(primary)
		}
	}
}

// reinferIdleUpstreams infers the upstreams of all idle standbys again. It runs when a standby answers for the first time, because that
// standby's WAL sender may have been counted for another standby.
func (w *FailoverHistory) reinferIdleUpstreams() {
	for _, h := range w.hostsInOrder() {
		if !h.stream.hasBroughtWAL() {
			h.stream.Upstream = PrimaryRun{}
		}
	}
	w.inferIdleUpstreams(w.lastPrimaryProbe)
}

// mayStreamFrom reports whether the host may be receiving WAL from a primary. That is so if the primary had a WAL sender at a time when the
// host already had its present WAL receiver.
func (h *watchedHost) mayStreamFrom(primary role.Observation) bool {
	return h.last.Receiver != 0 && primary.PrimarySenders > 0 && !primary.Asked.Before(h.reconnected)
}
