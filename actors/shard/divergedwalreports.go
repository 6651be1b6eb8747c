package shard

import (
	"time"

	"fencepost/actors/shard/walhistory"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// Package walhistory remembers forks: servers whose WAL belongs to another history than the primary's. This file feeds it the forks that
// the barrier of fresh reads and other members report, and selects the forks to publish to the fleet.

// maxForkReports is how many reports from ReportWALFork can wait for the shard's actor.
const maxForkReports = 16

// forkReport says that the barrier has seen a fork: a standby with WAL that is not part of the primary's history. epoch identifies the
// shard's view at that time.
type forkReport struct {
	walhistory.ForkedHost
	epoch uint64
	at    time.Time
}

// ReportWALFork reports that a standby's WAL was ahead of the primary of view v. The shard's actor reads the report with its next message.
// ReportWALFork never blocks: it drops the report if too many are waiting.
func (s *Shard) ReportWALFork(v *View, host string, fork role.DivergedWALRecord, at time.Time) {
	select {
	case s.forks <- forkReport{walhistory.ForkedHost{Host: role.Host(host), SystemID: v.SystemID, DivergedWALRecord: fork}, v.Epoch, at}:
	default:
	}
}

// drainForkReports records the reports that ReportWALFork has queued. It drops those made under a view whose Epoch is not the present one.
func (a *decider) drainForkReports() {
	for len(a.cfg.Shard.forks) > 0 {
		report := <-a.cfg.Shard.forks
		if report.epoch == a.election.View().Epoch {
			a.mem.trail.RecordObservedFork(report.ForkedHost, report.at)
			a.stale = true
		}
	}
}

// handlePeerForkReport records a fork (a host with WAL that is not part of the primary's history) if another member's report has one.
func (a *decider) handlePeerForkReport(now time.Time, r evidence.Record) {
	fork := r.Opinion.Fork
	if fork.LSN == 0 || now.Sub(r.At) > a.mem.settings.Election.SeatTTL() {
		return
	}
	if ours := a.election.View().Floor.SystemID; ours != 0 && ours != r.Observation.SystemID {
		return
	}
	a.mem.trail.RecordPeerFork(walhistory.ForkedHost{Host: role.Host(r.Host.String()), SystemID: r.Observation.SystemID, DivergedWALRecord: fork}, r.At)
	a.stale = true
}

// forkToPublish returns what the fleet should learn about a host's fork, which is WAL that is not part of the primary's history. It returns
// zero if there is nothing to tell. A member without a primary publishes no fork, because it may have missed a failover and would then
// report the standbys of the new primary as forked.
func (a *decider) forkToPublish(h role.Host, systemID uint64) role.DivergedWALRecord {
	if elected := a.election.View().Elected; elected == "" || elected == h {
		return role.DivergedWALRecord{}
	}
	return a.mem.trail.ForkOf(h, systemID)
}
