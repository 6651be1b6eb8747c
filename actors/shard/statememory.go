package shard

import (
	"cmp"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/trail"
	"fencepost/internal/role"
)

// This file is the part of a state file that holds election.Memory. Every key may be absent: older versions write none of them, and
// skip them when they read.

// memoryRecord is election.Memory as JSON, without the primary (stateprimary.go).
type memoryRecord struct {
	Promotion    *promotionRecord `json:"unsettled_promotion,omitempty"`
	Barred       []copyRecord     `json:"barred,omitempty"`
	Forgotten    []copyRecord     `json:"promoted_before_forget,omitempty"`
	Unconfirmed  bool             `json:"identifier_unconfirmed,omitempty"`
	MissedForget bool             `json:"missed_forget,omitempty"`
	FleetCluster uint64           `json:"fleet_system_identifier,string,omitempty"`
}

// promotionRecord is election.UnsettledPromotion as JSON.
type promotionRecord struct {
	Timeline   uint32    `json:"timeline"`
	Served     uint32    `json:"old_timeline"`
	OldPrimary role.Host `json:"old_primary,omitempty"`
	Stale      bool      `json:"lacks_commits,omitempty"`
	Contested  bool      `json:"contested,omitempty"`
}

// copyRecord is an election.Copy or an election.Loser as JSON.
type copyRecord struct {
	Host      role.Host `json:"host"`
	SystemID  uint64    `json:"system_identifier,string"`
	Timeline  uint32    `json:"timeline"`
	Withdrawn bool      `json:"withdrawn,omitempty"`
	Why       string    `json:"reason,omitempty"`
	// StartedMicros is the server's start time in microseconds since 1970, or 0.
	StartedMicros int64 `json:"started,string,omitempty"`
}

func newMemoryRecord(m election.Memory) memoryRecord {
	r := memoryRecord{Unconfirmed: m.Unconfirmed, MissedForget: m.MissedForget, FleetCluster: m.FleetCluster}
	if m.Unsettled.Timeline != 0 {
		promotion := promotionRecord(m.Unsettled)
		r.Promotion = &promotion
	}
	for _, l := range m.Losers {
		r.Barred = append(r.Barred, copyRecord{l.Host, l.SystemID, l.Timeline, l.Withdrawn, l.Why, l.StartedMicros})
	}
	for _, c := range m.Forgotten {
		r.Forgotten = append(r.Forgotten, newCopyRecord(c))
	}
	return r
}

// memory turns the record back. floorHost is the file's key "host".
func (r memoryRecord) memory(floorHost role.Host) election.Memory {
	m := election.Memory{FloorHost: floorHost, Unconfirmed: r.Unconfirmed, MissedForget: r.MissedForget, FleetCluster: r.FleetCluster}
	if r.Promotion != nil {
		m.Unsettled = election.UnsettledPromotion(*r.Promotion)
	}
	for _, c := range r.Barred {
		if c.Why == "" { // the election takes a loser without a reason for none
			c.Why = "it is listed as barred in the state file"
		}
		m.Losers = append(m.Losers, election.Loser{Copy: c.copy(), Withdrawn: c.Withdrawn, Why: c.Why, StartedMicros: c.StartedMicros})
	}
	for _, c := range r.Forgotten {
		m.Forgotten = append(m.Forgotten, c.copy())
	}
	return m
}

func newCopyRecord(c election.Copy) copyRecord {
	return copyRecord{Host: c.Host, SystemID: c.SystemID, Timeline: c.Timeline}
}

func (c copyRecord) copy() election.Copy {
	return election.Copy{Host: c.Host, SystemID: c.SystemID, Timeline: c.Timeline}
}

// primaryProgress is how far the last primary has come with its commits, by this process or by the state file.
func (a *decider) primaryProgress() trail.Progress {
	primary := a.mem.learnt.Primary
	var inFile trail.Progress
	if file := &a.mem.file.state; file.learnt.Primary == primary {
		inFile = file.committed
	}
	seen := a.mem.trail.Progress(primary.Host, primary.Timeline)
	return trail.Progress{
		Position:      cmp.Or(seen.Position, inFile.Position),
		Ended:         cmp.Or(seen.Ended, inFile.Ended),
		StartedMicros: cmp.Or(seen.StartedMicros, inFile.StartedMicros),
	}
}

// earlierProgress is how far the primary had come before this process started, by the state file.
type earlierProgress struct {
	trail.Progress
	primary election.Copy
	seen    time.Time
}

// isPrimary reports whether an answer is that primary's own, at its old address or, without a restart, at another one.
func (e *earlierProgress) isPrimary(o role.Observation) bool {
	switch {
	case o.SystemID != e.primary.SystemID || o.Timeline != e.primary.Timeline:
		return false
	case o.Host == e.primary.Host:
		return true
	case e.StartedMicros != 0:
		return o.Started.UnixMicro() == e.StartedMicros
	}
	// Older versions kept no start time. The primary was running then, and has come at least as far.
	return o.Started.Before(e.seen) && o.Flushed >= e.Position && o.Ended >= e.Ended
}

// lacksOldCommits reports whether an answer is that of a copy without the last primary's commits, and about since when it lacks
// them. Until this process has followed the primary for a while, it also judges by what the state file said at the start.
func (a *decider) lacksOldCommits(o role.Observation) (since time.Time, lacks bool) {
	if since, lacks := a.mem.trail.LacksOldCommits(o, a.ageOfOldCommits(o)); lacks {
		return since, true
	}
	earlier, primary := a.mem.earlier, a.mem.learnt.Primary
	if a.mem.trail.KnowsPrimary() || earlier.primary != primary {
		return time.Time{}, false
	}
	sameHistory := o.SystemID == primary.SystemID && o.Timeline >= primary.Timeline
	return earlier.seen, sameHistory && !earlier.isPrimary(o) && earlier.NotReachedBy(o)
}

// ageOfOldCommits is the age from which a commit counts that a server lacks. Where every contested promotion is held anyway, the short
// limit delays nothing but a takeover that would lose those commits.
func (a *decider) ageOfOldCommits(o role.Observation) time.Duration {
	isPromoted := o.Timeline > a.mem.learnt.Primary.Timeline
	if isPromoted && a.mem.settings.Election.OnPromotion == election.Hold {
		return trail.ShortlyBefore
	}
	return trail.WellBefore
}
