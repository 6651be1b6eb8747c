package shard

import (
	"slices"
	"time"

	"fencepost/actors/shard/trail"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// Package trail remembers the servers that have WAL of another history than the primary's. This file connects that memory to the
// barrier of fresh reads, the fleet and the state file.

// maxForkReports is how many reports of the barrier can wait for the shard's actor.
const maxForkReports = 16

// forkReport is a fork that the barrier has seen under the view of an epoch.
type forkReport struct {
	trail.ForkedHost
	epoch uint64
	at    time.Time
}

// ReportFork says that a standby was ahead of the primary of a view. The shard's actor reads the report with its next message.
// ReportFork never blocks: it drops the report if too many are waiting.
func (s *Shard) ReportFork(v *View, host string, fork role.Fork, at time.Time) {
	select {
	case s.forks <- forkReport{trail.ForkedHost{Host: role.Host(host), SystemID: v.SystemID, Fork: fork}, v.Epoch, at}:
	default:
	}
}

// takeForkReports reads what ReportFork has left.
func (a *decider) takeForkReports() {
	for len(a.cfg.Shard.forks) > 0 {
		report := <-a.cfg.Shard.forks
		if report.epoch == a.election.View().Epoch {
			a.mem.trail.SawFork(report.ForkedHost, report.at)
			a.stale = true
		}
	}
}

// hearOfFork takes the fork from another member's report, if it has one.
func (a *decider) hearOfFork(now time.Time, r evidence.Record) {
	fork := r.Opinion.Fork
	if fork.Position == 0 || now.Sub(r.At) > a.mem.settings.Election.SeatTTL() {
		return
	}
	if ours := a.election.View().Floor.SystemID; ours != 0 && ours != r.Observation.SystemID {
		return
	}
	a.mem.trail.HeardOfFork(trail.ForkedHost{Host: role.Host(r.Host.String()), SystemID: r.Observation.SystemID, Fork: fork}, r.At)
	a.stale = true
}

// forkToPublish is what the fleet is told of a host's fork. A member without a primary tells nothing, because it may have missed a
// failover and would then accuse the standbys of the new primary.
func (a *decider) forkToPublish(h role.Host, systemID uint64) role.Fork {
	if elected := a.election.View().Elected; elected == "" || elected == h {
		return role.Fork{}
	}
	return a.mem.trail.ForkOf(h, systemID)
}

// forkRecord is a trail.ForkedHost in the state file.
type forkRecord struct {
	Host          role.Host `json:"host"`
	SystemID      uint64    `json:"system_identifier,string"`
	Timeline      uint32    `json:"timeline"`
	Position      uint64    `json:"position,string"`
	StartedMicros int64     `json:"started,string"`
	StillWrites   bool      `json:"still_writes,omitempty"`
}

func newForkRecords(forks []trail.ForkedHost) (records []forkRecord) {
	for _, f := range forks {
		records = append(records, forkRecord{f.Host, f.SystemID, f.Timeline, f.Position, f.StartedMicros, f.StillWrites})
	}
	return records
}

// recallForks gives the trail the forks and the last primary of the state file.
func (a *decider) recallForks() {
	file := &a.mem.file.state
	a.mem.trail.RecallPrimary(trail.Primary(file.learnt.Primary), file.committed, file.seen)
	for _, r := range a.mem.file.state.forks {
		fork := role.Fork{Position: r.Position, Timeline: r.Timeline, StartedMicros: r.StartedMicros, StillWrites: r.StillWrites}
		a.mem.trail.SawFork(trail.ForkedHost{Host: r.Host, SystemID: r.SystemID, Fork: fork}, time.Time{})
	}
}

// sameForksButForPositions ignores the positions, which change with every probe of a standby that follows another server.
func sameForksButForPositions(a, b []forkRecord) bool {
	return slices.EqualFunc(a, b, func(x, y forkRecord) bool {
		x.Position = y.Position
		return x == y
	})
}
