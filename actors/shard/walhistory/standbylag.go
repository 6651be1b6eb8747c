package walhistory

import (
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// Lag is a lower bound of how far a standby was behind at one of its answers. The zero value means that nothing is known.
type Lag struct {
	// Time is for how long the primary has had WAL that the standby has not replayed.
	Time      time.Duration
	TimeKnown bool
	// Unbounded is set if the standby lacks WAL that was written before this process first observed the primary, so Time may be far too
	// small.
	Unbounded bool
	// Bytes is how much of the primary's flushed WAL the standby has not replayed.
	Bytes      uint64
	BytesKnown bool
	// Measured is set if the lag was measured against a primary. If not, Time and Bytes are the standby's own figures for the WAL that it
	// has received and not replayed.
	Measured bool
	// Astray says why the standby does not replay the WAL of the current or last primary, as a sentence that begins with "it". It is "" if
	// the standby may be following.
	Astray string
	// HasOtherWAL is set if the standby is known to have WAL that the primary lacks.
	HasOtherWAL bool
}

// StandbyLeftBehind is the event that a standby has not followed the primary for longer than it takes to follow a promotion.
type StandbyLeftBehind struct {
	Host role.Host
	Why  string
}

// StandbyFollowsAgain is the event that a standby which was reported as StandbyLeftBehind follows the primary again.
type StandbyFollowsAgain struct{ Host role.Host }

func (StandbyLeftBehind) event()   {}
func (StandbyFollowsAgain) event() {}

// followGracePeriod is how long a standby that shows an old timeline may go without receiving the primary's WAL. It is also how long a
// standby must fail to follow before StandbyLeftBehind is reported.
const followGracePeriod = 2 * time.Second

// standbyState is what is known about a server in recovery. Most of it is reset when the server restarts.
type standbyState struct {
	last, previous     role.Observation          // two answers, because it may be probed at the same moments as the server that it is compared with
	highestTimeline    uint32                    // the highest timeline that it has shown
	isAheadOfPrimary   bool                      // it has replayed WAL that the primary does not have
	hasRejoined        bool                      // it was remembered as forked, and has replayed the primary's WAL since
	receivedLSN        uint64                    // how much of the primary's WAL it has received, even before a restart
	divergedLSN        uint64                    // the last position that it had received and the primary did not have
	receivedByOthers   uint64                    // how much of the primary's WAL other standbys had received while this one was in recovery
	outcomes           role.RecentCommitStatuses // at its last answer while it followed the primary
	notFollowingSince  time.Time                 // zero while it follows the primary
	reportedLeftBehind bool
	disconnectedSince  time.Time // since when it has had no WAL receiver and nothing to replay; zero while it has either
}

func replayedLSN(o role.Observation) uint64 { return o.LSN - min(o.LagBytes, o.LSN) }

func (t *History) findStandby(h role.Host) *standbyState {
	if i := slices.IndexFunc(t.standbys, func(s *standbyState) bool { return s.last.Host == h }); i >= 0 {
		return t.standbys[i]
	}
	return nil
}

// observationAsOf returns the later of the standby's last two answers that had arrived by the time at. The result's LSN is 0 if neither
// had.
func (s *standbyState) observationAsOf(at time.Time) role.Observation {
	for _, o := range []role.Observation{s.last, s.previous} {
		if !o.Answered.After(at) {
			return o
		}
	}
	return role.Observation{}
}

// compareWithPrimary records whether the standby has more WAL than the primary showed in the given observation. A standby that follows has
// no more WAL than the primary has flushed. A standby that was ahead on an older timeline stays marked as ahead, because it needs
// pg_rewind, and so a restart.
func (s *standbyState) compareWithPrimary(primary role.Observation) {
	if o := s.observationAsOf(primary.Asked); o.LSN != 0 {
		wasAheadOnOlderTimeline := s.isAheadOfPrimary && s.last.Timeline < primary.Timeline
		s.isAheadOfPrimary = isAheadOfPrimary(replayedLSN(o), primary) || wasAheadOnOlderTimeline
		if isAheadOfPrimary(o.LSN, primary) {
			s.divergedLSN = o.LSN
		}
	}
}

func isAheadOfPrimary(position uint64, primary role.Observation) bool {
	return role.IsAheadOfPrimary(position, primary.Flushed, primary.LSN)
}

func (t *History) observeStandby(o role.Observation) {
	s := t.findStandby(o.Host)
	switch {
	case s == nil:
		s = new(standbyState)
		t.standbys = append(t.standbys, s)
	case !o.Asked.After(s.last.Asked):
		return
	case !o.Started.Equal(s.last.Started):
		*s = standbyState{notFollowingSince: s.notFollowingSince, reportedLeftBehind: s.reportedLeftBehind, receivedLSN: s.receivedLSN}
	}
	s.previous = s.last
	s.last = o
	s.highestTimeline = max(s.highestTimeline, o.Timeline)
	s.trackDisconnection()
	t.trackReceivedLSN(s)
	t.checkStandbyForFork(s, o)
	t.trackTransactionStatuses(s, o)
	for _, other := range t.standbys {
		if seen := other.observationAsOf(o.Asked); other != s && seen.LSN > s.receivedByOthers {
			if l := t.StandbyLag(seen); l.Measured && l.Astray == "" {
				s.receivedByOthers = seen.LSN
			}
		}
	}
	switch why := t.StandbyLag(o).Astray; {
	case why == "":
		if s.reportedLeftBehind {
			t.events = append(t.events, StandbyFollowsAgain{o.Host})
		}
		s.notFollowingSince = time.Time{}
		s.reportedLeftBehind = false
	case s.notFollowingSince.IsZero():
		s.notFollowingSince = o.Asked
	case !s.reportedLeftBehind && t.primary.last.Asked.Sub(s.notFollowingSince) >= followGracePeriod:
		s.reportedLeftBehind = true
		t.events = append(t.events, StandbyLeftBehind{Host: o.Host, Why: why})
	}
}

// trackTransactionStatuses records which of the primary's transactions a standby has replayed. It clears them for a standby that has
// diverged, because in another history the same IDs mean other transactions.
func (t *History) trackTransactionStatuses(s *standbyState, o role.Observation) {
	switch lag := t.StandbyLag(o); {
	case o.Timeline > t.primary.last.Timeline && !s.isAheadOfPrimary: // Its promotion is under way, which takes away nothing that it has replayed.
	case t.hasDivergedWAL(o):
		s.outcomes = role.RecentCommitStatuses{}
	case o.Outcomes.Known() && lag.Measured && lag.Astray == "":
		s.outcomes = o.Outcomes
	}
}

// StandbyLag returns the lag of a standby at its answer o. Lag.Time stops growing while no primary answers, so that an outage of the
// primary does not take the reads away from any standby.
func (t *History) StandbyLag(o role.Observation) Lag {
	if o.Verdict != role.InRecovery {
		return Lag{}
	}
	own := Lag{Time: o.Lag, TimeKnown: o.LagKnown, Bytes: o.LagBytes, BytesKnown: o.LSN != 0}
	if o.LSN == 0 || len(t.flushSamples) == 0 || o.SystemID != t.primary.last.SystemID {
		return own
	}
	l, primary := Lag{Measured: true, Astray: t.whyNotFollowing(o)}, &t.primary.last
	l.HasOtherWAL = t.hasDivergedWAL(o)
	has, received := replayedLSN(o), o.LSN
	if o.Timeline > primary.Timeline || l.HasOtherWAL {
		if t.primary.forkLSN == 0 || o.Timeline >= primary.Timeline {
			return l // it is not known where their histories diverge
		}
		has, received = min(has, t.primary.forkLSN), min(received, t.primary.forkLSN)
	}
	known := t.flushSamples.knownAt(o.Asked)
	l.TimeKnown = true
	l.BytesKnown = true
	l.Bytes = max(received, known.last().lsn) - has
	i := known.indexAfter(has)
	if i == len(known) || i == len(known)-1 && hasReplayedUpTo(has, received, known[i].lsn) {
		return l
	}
	since := known[i].at
	if hasReplayedUpTo(has, received, known[i].lsn) {
		since = known[i+1].at // the rest of the record came no sooner
	}
	l.Time = t.lagSince(o, since)
	if i == 0 {
		// The age of the standby's last replayed transaction is the only bound. A standby that has nothing to replay does not report that
		// age.
		l.Unbounded = o.LagBytes == 0 || !o.LagKnown
		if !l.Unbounded {
			l.Time = max(l.Time, o.Lag)
		}
	}
	return l
}

// hasReplayedUpTo reports whether a standby has replayed all complete records up to a flush position, as far as that can be known. If the
// position may lie inside a record, it is enough that the standby has received it.
func hasReplayedUpTo(replayed, received, flushed uint64) bool {
	return replayed >= flushed || mayBeMidRecord(flushed) && received >= flushed
}

// lagSince returns the time from since to the standby's answer o, or to the primary's last answer if that is older.
func (t *History) lagSince(o role.Observation, since time.Time) time.Duration {
	return max(0, min(o.Asked.Sub(since), t.primary.last.Answered.Sub(since)))
}

// hasDivergedWAL reports whether a standby has WAL that the primary lacks: it is ahead of the primary, or a fork of its WAL is remembered
// (ForkOf).
func (t *History) hasDivergedWAL(o role.Observation) bool {
	s := t.findStandby(o.Host)
	return s != nil && s.isAheadOfPrimary || t.ForkOf(o.Host, o.SystemID).LSN != 0
}

// whyNotFollowing says why a standby does not replay the primary's WAL, or returns "" if it may.
//
// To a role without privileges, a standby shows the timeline of its control file, which stays the old timeline for minutes after the
// standby has followed a promotion. A standby that shows an older timeline therefore counts as following while its positions say so: it has
// received this primary's WAL, has never been ahead of the primary, and goes on receiving.
func (t *History) whyNotFollowing(o role.Observation) string {
	s, timeline := t.findStandby(o.Host), t.primary.last.Timeline
	ahead := t.hasDivergedWAL(o)
	switch {
	case o.Timeline > timeline:
		return fmt.Sprintf("it is on timeline %d, the primary on %d", o.Timeline, timeline)
	case ahead && (o.Timeline == timeline || o.Timeline == 0):
		return "it has WAL that the primary does not have"
	case o.Timeline == timeline, o.Timeline == 0:
		return ""
	case ahead:
		return fmt.Sprintf("it is left behind on timeline %d, with WAL that the primary on %d does not have", o.Timeline, timeline)
	case s != nil && s.highestTimeline == timeline: // Its WAL receiver has stopped, so it shows its control file's timeline again.
		return ""
	}
	i, foreign := t.flushSamples.indexAfter(o.LSN), s != nil && s.divergedLSN == o.LSN
	if o.LSN >= t.primary.firstFlush.lsn && !foreign && (i == len(t.flushSamples) || t.lagSince(o, t.flushSamples[i].at) < followGracePeriod) {
		return ""
	}
	return fmt.Sprintf("it is left behind on timeline %d, the primary is on %d", o.Timeline, timeline)
}
