package shard

import (
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/shardstate"
	"fencepost/cluster/evidence"
)

// The election holds the shard's record. The WAL history and the fleet's evidence.Judge learn some of the record's facts first, and need
// the facts that reach the record from elsewhere. This file copies the facts in both directions.

// mergeRecord merges a shardstate.Record from any origin into the shard's own, which holds the conclusions that the shard cannot get from
// its hosts again. It then passes the changes on to the WAL history and the fleet's evidence.Judge.
func (a *decider) mergeRecord(now time.Time, e election.Learnt) {
	a.collectIntoRecord(now)
	before := a.mem.record
	a.elect(now, now, e)
	if !e.IsEarlier && a.mem.record.HasLaterForget(before) {
		a.mem.trail.ClearForkedWriterFlags()
		a.logTransition(now, zerolog.WarnLevel, "forget", "", "FORGET was run at another process; what was observed after the command is kept")
	}
	a.propagateRecordChanges(now)
}

// propagateRecordChanges passes what is new in the shard's shardstate.Record, such as forks and a FORGET, on to the WAL history and to the
// fleet's evidence.Judge.
func (a *decider) propagateRecordChanges(now time.Time) {
	r, before, p := a.mem.record, a.mem.passedOn, &a.mem.peers
	if r.Primary != before.Primary {
		a.mem.trail.RestorePrimaryProgress(r.Primary.Value.WritableServerID, r.Primary.Value.CommitProgress, shardstate.ToProcessClock(now, r.Floor.Seen))
	}
	if !slices.Equal(r.Forks, before.Forks) {
		a.mem.trail.RestoreForks(r.Forks.Values())
		a.stale = true
	}
	if r.ForgetAt.After(before.ForgetAt) {
		clear(p.claimed)
		a.judge(now, evidence.OrderKept{At: shardstate.ToProcessClock(now, r.ForgetAt)})
	}
	p.judges = p.judges || a.cfg.Fleet != nil || len(r.Claims) > 0
	a.feedJudge(now)
	for _, c := range r.Claims {
		if claim, ok := c.ToGossip(a.cfg.Shard.Name, now); ok && !slices.Contains(before.Claims, c) {
			a.judge(now, claim)
		}
	}
	a.handleLostCommitsChange(now, before.LostCommits)
	a.mem.passedOn = r
}

// collectIntoRecord updates the shard's shardstate.Record with the primary's commit progress and the forked hosts from the WAL history, and
// with the claims that the fleet's evidence.Judge has adopted.
func (a *decider) collectIntoRecord(now time.Time) {
	r := a.mem.record
	primary := r.Primary.Value.WritableServerID
	if progress := a.mem.trail.CommitProgressOf(primary); progress != (shardstate.CommitProgress{}) {
		r.Primary.Set(now, shardstate.ElectedPrimary{WritableServerID: primary, CommitProgress: progress})
	}
	r.Forks.Replace(now, a.mem.trail.ForkedHosts())
	hasNews := r.Primary != a.mem.record.Primary || !slices.Equal(r.Forks, a.mem.record.Forks)
	if p := &a.mem.peers; p.hasNewClaims {
		r.Claims = p.adopted(r.SystemID)
		hasNews = true
	}
	if hasNews {
		a.elect(now, now, election.Learnt{Record: r})
		a.mem.peers.hasNewClaims = false
	}
	a.mem.passedOn = a.mem.record
}
