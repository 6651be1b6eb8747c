package trail

import (
	"cmp"
	"slices"
	"time"

	"fencepost/actors/shard/known"
	"fencepost/internal/role"
)

// A healthy asynchronous standby lacks the commits from the time that its promotion takes. That is a tenth of a second as a rule, and up
// to two seconds with a WAL archive to consult. A missing commit must be older than one of these limits to count.
const (
	WellBefore    = 2 * time.Second
	ShortlyBefore = 500 * time.Millisecond
)

// LacksOldCommits reports whether a server that is out of recovery, and is not the last primary, lacks old commits of that primary. That
// is true of a delayed standby, a point-in-time recovery and a clone. since is about when the first of them was made. holdsAll says that
// every contested promotion is held. Call it before the answer is given to Heard.
func (t *Trail) LacksOldCommits(o role.Observation, last Primary, holdsAll bool) (since time.Time, lacks bool) {
	if timeline, hosts := t.Lossless(); timeline >= last.Timeline && slices.Contains(hosts, o.Host) {
		return time.Time{}, false
	}
	age := WellBefore
	if holdsAll && o.Timeline > last.Timeline {
		age = ShortlyBefore // this delays nothing but a takeover that would lose those commits
	}
	if since, lacks := t.lacksCommitsOfLine(o, age); lacks {
		return since, true
	}
	isLineLongEnough := !t.line.ended.settled.at.IsZero()
	if isLineLongEnough || t.recalled.Primary != last {
		return time.Time{}, false
	}
	return t.recalled.seen, t.recalled.isAheadOf(o)
}

// lacksCommitsOfLine judges by the commits that this process has seen, and that were made at least age before the promotion.
func (t *Trail) lacksCommitsOfLine(o role.Observation, age time.Duration) (since time.Time, lacks bool) {
	primary := t.line.last
	sameHistory := positioned(o) && o.SystemID == primary.SystemID && o.Timeline >= primary.Timeline
	if !sameHistory || len(t.flushed) == 0 || t.line.wrote(o) {
		return time.Time{}, false
	}
	fork := forkOf(o)
	since, lacks = t.firstCommitBeyond(fork)
	if !lacks {
		// A server that has run since it was a standby says exactly where it forked. Any other may count WAL of its own.
		s := t.standby(o.Host)
		forkIsExact := s != nil && s.last.Started.Equal(o.Started) && o.Timeline > primary.Timeline
		settled := t.line.ended.settled
		return settled.at, !forkIsExact && hasEndedFewer(o, settled.count)
	}
	promotedAt := o.Asked
	if s := t.standby(o.Host); s != nil {
		if s.received > fork && !midRecord(s.received) {
			return since, true // it had received more, and was told to stop its recovery before that
		}
		isSameRun := s.last.Started.Equal(o.Started)
		if isSameRun && s.outcomes.HasAllCommitsOf(t.line.outcomes) {
			return time.Time{}, false // it lacks only rollbacks
		}
		if s.wasCutOffFor(age) {
			return since, true // it was not a healthy standby, however new the commits are
		}
		if isSameRun {
			promotedAt = s.last.Asked // it may have been promoted at any time since, unseen
		}
	}
	// What the primary already had when this process first asked it may be of any age.
	olderThanTrail := t.line.fork == 0 && fork < t.line.first.lsn && promotedAt.After(t.line.first.at.Add(ShortlyBefore))
	return since, olderThanTrail || promotedAt.Sub(since) >= age
}

// noteReceived keeps how much of the line a standby has received. Its last answer alone does not tell that. After a restart it shows
// only what it has replayed, until it streams again. Near the end of a promotion it already shows its new timeline.
func (t *Trail) noteReceived(s *standby) {
	if s.last.SystemID != t.line.last.SystemID || s.last.Timeline != t.line.last.Timeline {
		return
	}
	if s.isStreaming() || s.last.LSN > s.received {
		s.received = s.last.LSN
	}
}

func (s *standby) isStreaming() bool { return s.last.Receiver != 0 || s.last.HasWALReceiver() }

// noteReceiver keeps since when the standby has been cut off. Call it after each answer.
func (s *standby) noteReceiver() {
	getsWAL := s.isStreaming() || s.last.LagBytes != 0
	switch {
	case getsWAL:
		s.cutOffSince = time.Time{}
	case s.cutOffSince.IsZero():
		s.cutOffSince = s.last.Answered
	}
}

// wasCutOffFor reports whether the standby had been cut off for a time at its last answer. Every promotion ends the WAL receiver
// a moment before the recovery, so a short time shows nothing.
func (s *standby) wasCutOffFor(d time.Duration) bool {
	return !s.cutOffSince.IsZero() && s.last.Asked.Sub(s.cutOffSince) >= d
}

// firstCommitBeyond returns a time at which the primary had flushed a commit that may lie beyond a position. WAL in which no
// transaction ended, such as a checkpoint, does not count.
func (t *Trail) firstCommitBeyond(lsn uint64) (at time.Time, found bool) {
	commit := t.line.commits.after(lsn)
	flush := t.whole.after(lsn)
	if commit == len(t.line.commits) || flush == len(t.whole) {
		return time.Time{}, false
	}
	at = t.whole[flush].at
	if commit > 0 && t.line.commits[commit-1].at.After(at) {
		at = t.line.commits[commit-1].at
	}
	return at, true
}

// forkOf is a position beyond which a server that is out of recovery has no WAL of another one. A server that was restarted after
// its recovery no longer says where that ended. It was not beyond its present position.
func forkOf(o role.Observation) uint64 { return cmp.Or(o.Recovered, o.Flushed) }

// Progress is how far a primary had come with its commits. A field is 0 if it is not known.
type Progress = known.Progress

// ownProgress is what this process has seen of the primary's progress.
func (t *Trail) ownProgress(primary Primary) Progress {
	isPrimary := t.line.last.Host == primary.Host && t.line.last.Timeline == primary.Timeline
	if !isPrimary || len(t.line.commits) == 0 || len(t.whole) == 0 {
		return Progress{}
	}
	progress := Progress{Position: min(t.whole.last().lsn, t.line.commits.last().lsn), Ended: t.line.ended.settled.count}
	bound, isKnown := t.ledger.Bound()
	if isKnown && t.line.wrote(t.ledger.Primary()) && bound.Position < t.line.commits.last().lsn {
		progress.Position = min(progress.Position, bound.Position)
		progress.Ended = min(progress.Ended, bound.Ended)
	}
	if started := t.line.last.Started; !started.IsZero() {
		progress.StartedMicros = started.UnixMicro()
	}
	return progress
}

// endedCounts follows how many transactions have ended on a primary. That shows what a clone lacks when its WAL position cannot,
// because the clone has written WAL of its own and has been restarted since.
type endedCounts struct {
	// settled is at least WellBefore older than recent. Even asynchronous commits from before it are on the primary's disk, so that disk
	// is not taken for a clone when it comes back at another address after a crash.
	settled, recent endedCount
}

type endedCount struct {
	count uint64
	at    time.Time
}

func (e *endedCounts) add(o role.Observation) {
	if o.Asked.Sub(e.recent.at) >= WellBefore {
		e.settled = e.recent
		e.recent = endedCount{o.Ended, o.Asked}
	}
}

func hasEndedFewer(o role.Observation, count uint64) bool { return o.Ended != 0 && o.Ended < count }

// longPageHeader is the size of the header with which a WAL file begins.
const longPageHeader = 40

// flushedWholeRecords reports whether a primary's flushed position is the end of a record. At the end of a page that is known only if
// nothing was inserted beyond it, as after the switch to a new WAL file that every base backup makes.
func flushedWholeRecords(o role.Observation) bool {
	return !midRecord(o.Flushed) || o.LSN <= o.Flushed+longPageHeader
}
