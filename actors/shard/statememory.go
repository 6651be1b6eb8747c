package shard

import (
	"fencepost/actors/shard/election"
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
