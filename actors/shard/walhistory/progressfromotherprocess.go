package walhistory

import (
	"cmp"
	"time"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// A process that has just started has no WAL history. Until it has enough, it judges promoted servers by the primary's progress as another
// process has seen it.

// PrimaryID identifies the server that the election chose last. It is zero after FORGET.
type PrimaryID = shardstate.WritableServerID

// restoredPrimary is what another process knew of its primary.
type restoredPrimary struct {
	PrimaryID
	CommitProgress
	seen time.Time
}

// RestorePrimaryProgress records the last primary of another Fencepost process, and how far that server's commits reached at the time seen.
// It may be called at any time, and ignores a report that is older than the previous report. If this process's first primary is another
// server on the same timeline, the reported server counts as forked: its WAL is outside the primary's history.
func (t *History) RestorePrimaryProgress(primary PrimaryID, p CommitProgress, seen time.Time) {
	if primary.Host == "" || seen.Before(t.restored.seen) {
		return
	}
	isKnown := primary == t.restored.PrimaryID
	if isKnown {
		p = fillMissingProgress(p, t.restored.CommitProgress)
	}
	t.restored = restoredPrimary{primary, p, seen}
	stillWrites := !isKnown || t.restoredAsFork.MayStillWrite // a repetition does not undo ClearForkedWriterFlags
	fork := role.DivergedWALRecord{LSN: max(p.LSN, 1), Timeline: primary.Timeline, StartedMicros: p.StartedMicros, MayStillWrite: stillWrites}
	t.restoredAsFork = ForkedHost{Host: primary.Host, SystemID: primary.SystemID, DivergedWALRecord: fork}
}

// CommitProgressOf returns how far a primary's commits reach. Fields that this process has not observed come from what another process knew
// (RestorePrimaryProgress), if that was about the same server.
func (t *History) CommitProgressOf(primary PrimaryID) CommitProgress {
	own := t.observedProgress(primary)
	if t.restored.PrimaryID != primary {
		return own
	}
	return fillMissingProgress(own, t.restored.CommitProgress)
}

// isSameServer reports whether an answer comes from the restored primary itself, at its old address or, without a restart, at another
// address.
func (r *restoredPrimary) isSameServer(o role.Observation) bool {
	switch {
	case o.SystemID != r.SystemID || o.Timeline != r.Timeline:
		return false
	case o.Host == r.Host:
		return true
	case r.StartedMicros != 0:
		return o.Started.UnixMicro() == r.StartedMicros
	}
	// Older versions stored no start time. The primary was already running when it was last seen, and has come at least as far since.
	return o.Started.Before(r.seen) && o.Flushed >= r.LSN && o.Ended >= r.EndedTransactions
}

// isAheadOf reports whether r, the primary that another process knew, has commits that the server observed in o lacks. It is false unless
// that is a different server, and out of recovery.
func (r *restoredPrimary) isAheadOf(o role.Observation) bool {
	sameHistory := hasWriterPosition(o) && o.SystemID == r.SystemID && o.Timeline >= r.Timeline
	isBehind := maxForkLSN(o) < r.LSN || hasFewerEndedTxns(o, r.EndedTransactions)
	return sameHistory && !r.isSameServer(o) && isBehind
}

// fillMissingProgress returns p with each zero field taken from other.
func fillMissingProgress(p, other CommitProgress) CommitProgress {
	return CommitProgress{
		LSN:               cmp.Or(p.LSN, other.LSN),
		EndedTransactions: cmp.Or(p.EndedTransactions, other.EndedTransactions),
		StartedMicros:     cmp.Or(p.StartedMicros, other.StartedMicros),
	}
}
