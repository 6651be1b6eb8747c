package shard

import (
	"time"

	"fencepost/actors/shard/trail"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// Package trail remembers the servers that have WAL of another history than the primary's. This file connects that memory to the
// barrier of fresh reads and to the fleet.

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
