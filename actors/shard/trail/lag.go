package trail

import (
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// Lag is how far a standby was behind at an answer, at least. The zero value says nothing.
type Lag struct {
	// Time is for how long the primary has had WAL that the standby has not replayed.
	Time      time.Duration
	TimeKnown bool
	// Unbounded: it lacks WAL that was there before this process looked, so Time may be far too small.
	Unbounded bool
	// Bytes is how much of the primary's flushed WAL it has not replayed.
	Bytes      uint64
	BytesKnown bool
	// Measured against a primary. If not, Time and Bytes are the standby's own word on what it has received and not replayed.
	Measured bool
	// Astray says, as "it ...", that the standby does not replay the WAL of the primary or of the last one; "" if it may.
	Astray string
	// HasOtherWAL is set if the standby is known to have WAL that the primary lacks.
	HasOtherWAL bool
}

// LeftBehind says that a standby has been astray for longer than it takes to follow a promotion.
type LeftBehind struct {
	Host role.Host
	Why  string
}

// Follows says that a standby that was LeftBehind is so no longer.
type Follows struct{ Host role.Host }

func (LeftBehind) effect() {}
func (Follows) effect()    {}

// grace is how long a standby that shows an old timeline may go without receiving what the primary has, and how long it is astray
// before that is told.
const grace = 2 * time.Second

// standby is a server in recovery, since it was started.
type standby struct {
	last, before role.Observation // two, because it may be asked at the same moments as the server that it is compared with
	timeline     uint32           // the highest that it has shown
	ahead        bool             // it has replayed WAL that the primary does not have
	rejoined     bool             // it was remembered as forked, and has replayed the primary's WAL since
	received     uint64           // how much of the line it has received, also before a restart
	beyond       uint64           // the last position that it had received and the primary did not have
	others       uint64           // what other standbys had received of the line while this one was still in recovery
	outcomes     role.Outcomes    // at its last answer as a follower of the line
	astray       time.Time        // since when; zero: it is not
	told         bool
	cutOffSince  time.Time // since when it has had no WAL receiver and nothing to replay; zero: it has either
}

func replayed(o role.Observation) uint64 { return o.LSN - min(o.LagBytes, o.LSN) }

func (t *Trail) standby(h role.Host) *standby {
	if i := slices.IndexFunc(t.standbys, func(s *standby) bool { return s.last.Host == h }); i >= 0 {
		return t.standbys[i]
	}
	return nil
}

// answeredBy is the last answer that was there at a time; its LSN is 0 if there is none.
func (s *standby) answeredBy(at time.Time) role.Observation {
	for _, o := range []role.Observation{s.last, s.before} {
		if !o.Answered.After(at) {
			return o
		}
	}
	return role.Observation{}
}

// compare takes an answer of the primary. A follower has no more than the primary has flushed. One that had more on an older timeline
// needs pg_rewind, and so a restart.
func (s *standby) compare(primary role.Observation) {
	if o := s.answeredBy(primary.Asked); o.LSN != 0 {
		wasAheadOnOlderTimeline := s.ahead && s.last.Timeline < primary.Timeline
		s.ahead = exceeds(replayed(o), primary) || wasAheadOnOlderTimeline
		if exceeds(o.LSN, primary) {
			s.beyond = o.LSN
		}
	}
}

func exceeds(position uint64, primary role.Observation) bool {
	return role.IsAhead(position, primary.Flushed, primary.LSN)
}

func (t *Trail) heardStandby(o role.Observation) {
	s := t.standby(o.Host)
	switch {
	case s == nil:
		s = new(standby)
		t.standbys = append(t.standbys, s)
	case !o.Asked.After(s.last.Asked):
		return
	case !o.Started.Equal(s.last.Started):
		*s = standby{astray: s.astray, told: s.told, received: s.received}
	}
	s.before, s.last = s.last, o
	s.timeline = max(s.timeline, o.Timeline)
	s.noteReceiver()
	t.noteReceived(s)
	t.checkStandby(s, o)
	t.noteOutcomes(s, o)
	for _, other := range t.standbys {
		if seen := other.answeredBy(o.Asked); other != s && seen.LSN > s.others {
			if l := t.Lag(seen); l.Measured && l.Astray == "" {
				s.others = seen.LSN
			}
		}
	}
	switch why := t.Lag(o).Astray; {
	case why == "":
		if s.told {
			t.news = append(t.news, Follows{o.Host})
		}
		s.astray, s.told = time.Time{}, false
	case s.astray.IsZero():
		s.astray = o.Asked
	case !s.told && t.line.last.Asked.Sub(s.astray) >= grace:
		s.told = true
		t.news = append(t.news, LeftBehind{Host: o.Host, Why: why})
	}
}

// OvertakenSince reports whether a standby that is LeftBehind is on a later timeline than the primary, and since when it is astray.
// It may be the primary that is left behind, then.
func (t *Trail) OvertakenSince(h role.Host) (since time.Time, isOvertaken bool) {
	s := t.standby(h)
	if s == nil || !s.told {
		return time.Time{}, false
	}
	return s.astray, s.last.Timeline > t.line.last.Timeline
}

// noteOutcomes keeps which of the line's transactions a standby has. In another history the same IDs mean other transactions.
func (t *Trail) noteOutcomes(s *standby, o role.Observation) {
	switch lag := t.Lag(o); {
	case o.Timeline > t.line.last.Timeline && !s.ahead: // Its promotion is under way, which takes away nothing that it has replayed.
	case t.hasOtherWAL(o):
		s.outcomes = role.Outcomes{}
	case o.Outcomes.Known() && lag.Measured && lag.Astray == "":
		s.outcomes = o.Outcomes
	}
}

// Lag measures a host's answer. Its time stands still while no primary answers, so that an outage takes no standby's reads.
func (t *Trail) Lag(o role.Observation) Lag {
	if o.Verdict != role.InRecovery {
		return Lag{}
	}
	own := Lag{Time: o.Lag, TimeKnown: o.LagKnown, Bytes: o.LagBytes, BytesKnown: o.LSN != 0}
	if o.LSN == 0 || len(t.flushed) == 0 || o.SystemID != t.line.last.SystemID {
		return own
	}
	l, primary := Lag{Measured: true, Astray: t.astray(o)}, &t.line.last
	l.HasOtherWAL = t.hasOtherWAL(o)
	has, received := replayed(o), o.LSN
	if o.Timeline > primary.Timeline || l.HasOtherWAL {
		if t.line.fork == 0 || o.Timeline >= primary.Timeline {
			return l // nobody knows where their histories part
		}
		has, received = min(has, t.line.fork), min(received, t.line.fork)
	}
	known := t.flushed.until(o.Asked)
	l.TimeKnown, l.BytesKnown, l.Bytes = true, true, max(received, known.last().lsn)-has
	i := known.after(has)
	if i == len(known) || i == len(known)-1 && reached(has, received, known[i].lsn) {
		return l
	}
	since := known[i].at
	if reached(has, received, known[i].lsn) {
		since = known[i+1].at // the rest of the record came no sooner
	}
	l.Time = t.waited(o, since)
	if i == 0 {
		// The age of its last replayed transaction is the only bound. A standby that has nothing to replay does not give it.
		if l.Unbounded = o.LagBytes == 0 || !o.LagKnown; !l.Unbounded {
			l.Time = max(l.Time, o.Lag)
		}
	}
	return l
}

// reached reports whether a standby has replayed all that can be replayed of what was flushed, as far as that can be told.
func reached(replayed, received, flushed uint64) bool {
	return replayed >= flushed || midRecord(flushed) && received >= flushed
}

// waited is the time from since to a standby's answer, or to the primary's last one if that is older.
func (t *Trail) waited(o role.Observation, since time.Time) time.Duration {
	return max(0, min(o.Asked.Sub(since), t.line.last.Answered.Sub(since)))
}

// hasOtherWAL reports whether a standby is ahead of the primary, or is remembered as forked.
func (t *Trail) hasOtherWAL(o role.Observation) bool {
	s := t.standby(o.Host)
	return s != nil && s.ahead || t.ForkOf(o.Host, o.SystemID).Position != 0
}

// astray says why a standby does not replay the primary's WAL. To a role without privileges a standby shows the timeline of its control
// file, which stays the old one for minutes after it has followed a promotion. So one that shows an older timeline counts as
// following while its positions say so: it has received this line, has never been ahead of it, and goes on receiving it.
func (t *Trail) astray(o role.Observation) string {
	s, timeline := t.standby(o.Host), t.line.last.Timeline
	ahead := t.hasOtherWAL(o)
	switch {
	case o.Timeline > timeline:
		return fmt.Sprintf("it is on timeline %d, the primary on %d", o.Timeline, timeline)
	case ahead && (o.Timeline == timeline || o.Timeline == 0):
		return "it has WAL that the primary does not have"
	case o.Timeline == timeline, o.Timeline == 0:
		return ""
	case ahead:
		return fmt.Sprintf("it is left behind on timeline %d, with WAL that the primary on %d does not have", o.Timeline, timeline)
	case s != nil && s.timeline == timeline: // Its WAL receiver has stopped, so it shows its control file's timeline again.
		return ""
	}
	i, foreign := t.flushed.after(o.LSN), s != nil && s.beyond == o.LSN
	if o.LSN >= t.line.first.lsn && !foreign && (i == len(t.flushed) || t.waited(o, t.flushed[i].at) < grace) {
		return ""
	}
	return fmt.Sprintf("it is left behind on timeline %d, the primary is on %d", o.Timeline, timeline)
}
