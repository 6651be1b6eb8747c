package roll

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"fencepost/cluster/evidence"
)

// Gossip cannot tell a crash from a partition, but the servers can: a run that has ended has no mark there
// (docs/dev/decisions/0119-marks.md).

const (
	// absenceTime lets a monitor that was terminated log in again, several times over.
	absenceTime = 4 * time.Second
	// maxLookGap is the longest time between two looks at a primary for which a mark counts as having been absent in between.
	maxLookGap = 3 * time.Second
	// newsTime is how long a member that is in contact may take to learn of an election.
	newsTime = 2 * time.Second
)

// MarkOf returns the mark of a run, which is positive. Two runs with the same mark would only keep each other missing.
func MarkOf(boot evidence.Boot) int32 { return int32(binary.BigEndian.Uint32(boot[:])>>1) | 1 }

// Look is what one server of a shard has shown.
type Look struct {
	Shard string
	At    time.Time
	Marks []int32
	// IsOfPrimary is set if every member that writes to the shard's primary has had time to mark this server.
	IsOfPrimary bool
	// HasSilentHost is set if another host may be running, and cannot be queried. HasSilentPrimary is set too if that is no standby.
	HasSilentHost, HasSilentPrimary bool
	// Elected is when this member chose the shard's primary.
	Elected time.Time
}

// Sought is a run whose mark is looked for.
type Sought struct {
	Boot evidence.Boot
	// Heard is when this member last heard from it, or zero.
	Heard time.Time
}

// Search follows the marks of the runs that are out of contact. The zero value seeks nobody. It is not safe for concurrent use.
type Search struct {
	trails []*trail
	// lookedAt is the last look at each shard's primary.
	lookedAt   map[string]time.Time
	isMajority bool
}

type trail struct {
	Sought
	// absentSince is the last moment at which the mark was on a server, or may have been.
	absentSince time.Time
	// seenAt is when it was last on a server, or zero.
	seenAt time.Time
}

// Seek replaces the list of runs. isMajority says that this member is in contact with more than half of the roll.
func (s *Search) Seek(now time.Time, runs []Sought, isMajority bool) {
	var trails []*trail
	for _, run := range runs {
		t := s.trailOf(run.Boot)
		if t == nil {
			t = &trail{absentSince: now}
		}
		t.Sought = run
		trails = append(trails, t)
	}
	s.trails, s.isMajority = trails, isMajority
	if s.lookedAt == nil {
		s.lookedAt = map[string]time.Time{}
	}
	maps.DeleteFunc(s.lookedAt, func(_ string, at time.Time) bool { return now.Sub(at) > maxLookGap })
}

func (s *Search) trailOf(boot evidence.Boot) *trail {
	for _, t := range s.trails {
		if t.Boot == boot {
			return t
		}
	}
	return nil
}

// Note takes a look in. Seek must have been called before.
func (s *Search) Note(look Look) {
	followsGap := look.At.Sub(s.lookedAt[look.Shard]) > maxLookGap
	for _, t := range s.trails {
		isSeen := slices.Contains(look.Marks, MarkOf(t.Boot))
		if isSeen {
			t.seenAt = look.At
		}
		mayHaveBeenThere := look.IsOfPrimary && (followsGap || s.mayWriteElsewhere(t, look))
		if (isSeen || mayHaveBeenThere) && look.At.After(t.absentSince) {
			t.absentSince = look.At
		}
	}
	if look.IsOfPrimary {
		s.lookedAt[look.Shard] = look.At
	}
}

// mayWriteElsewhere reports whether a run may be cut off together with a primary that this member cannot query.
func (s *Search) mayWriteElsewhere(t *trail, look Look) bool {
	if !s.isMajority {
		return look.HasSilentHost // The others may have promoted a standby.
	}
	knowsOfElection := t.Heard.After(look.Elected.Add(newsTime))
	return look.HasSilentPrimary && !knowsOfElection
}

// SeenAt is when the mark of a run was last on a server. It is zero if that has not happened since the run is out of contact.
func (s *Search) SeenAt(boot evidence.Boot) time.Time {
	if t := s.trailOf(boot); t != nil {
		return t.seenAt
	}
	return time.Time{}
}

// HasEnded reports whether the primaries of all these shards have been without the mark of a run for long enough.
func (s *Search) HasEnded(run Entry, shards []string) bool {
	t := s.trailOf(run.Boot)
	if t == nil || len(shards) == 0 {
		return false
	}
	// Another member may have been in contact with the run meanwhile, or have seen its mark.
	lastSign := slices.MaxFunc([]time.Time{t.absentSince, run.At}, time.Time.Compare)
	cannotTell := func(shard string) bool { return s.lookedAt[shard].Sub(lastSign) < absenceTime }
	return !slices.ContainsFunc(shards, cannotTell)
}
