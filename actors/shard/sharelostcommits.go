package shard

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/lostcommits"
	"fencepost/actors/shard/shardstate"
	"fencepost/actors/shard/walhistory"
	"fencepost/cluster"
)

// This file remembers the failovers that lost commits until an operator acknowledges them, and shares them with the fleet.

// LostCommitsVerb is the fleet operation by which a member shares its list of failovers that lost commits. The arguments are the shard's
// name and a lostcommits.List as JSON. The receiver passes the list to its shard as MergeLostCommits.
const LostCommitsVerb = "LOST COMMITS"

// lostCommitsShareInterval is how often a member sends its list again while it has an unacknowledged failover. The repetition reaches
// members that start later. It also makes the others answer if this member has missed the acknowledgement.
const lostCommitsShareInterval = 5 * time.Second

// recordLostTail adds a failover's loss of commits, which this process has seen itself, to the shard's list of such losses. It schedules
// sharing the list with the fleet.
func (a *decider) recordLostTail(now time.Time, t walhistory.LostTail) {
	a.mergeLostCommits(now, lostcommits.List{{SystemID: t.SystemID, Timeline: t.Timeline, ForkLSN: t.ForkLSN,
		OldPrimary: t.OldPrimary, NewPrimary: t.NewPrimary, LostBytes: t.Bytes, Since: t.Since, MayIncludeEarlier: t.MayIncludeEarlier}})
	a.mem.shareLostAt = now
}

// mergeLostCommits merges reports of lost commits into the record. They may come from this member, from another member or from the
// operator.
func (a *decider) mergeLostCommits(now time.Time, reports lostcommits.List) {
	a.mergeRecord(now, election.Learnt{Record: shardstate.Record{LostCommits: reports}})
	senderMissedAcknowledgement := slices.ContainsFunc(reports.Unacknowledged(), a.mem.record.LostCommits.HasAcknowledged)
	if senderMissedAcknowledgement {
		a.mem.shareLostAt = now
	}
}

// handleLostCommitsChange logs each loss of commits that an operator has acknowledged since the list was before. It schedules sharing the
// list with the fleet after such an acknowledgement, and while any loss is unacknowledged.
func (a *decider) handleLostCommitsChange(now time.Time, before lostcommits.List) {
	list := a.mem.record.LostCommits
	for _, f := range before.Unacknowledged() {
		if list.HasAcknowledged(f) {
			a.logTransition(now, zerolog.InfoLevel, "acknowledge", f.OldPrimary, "ACKNOWLEDGE: an operator knows of the commits that were lost after "+f.ForkLSNText())
			a.mem.shareLostAt = now
		}
	}
	if a.mem.shareLostAt.IsZero() && len(list.Unacknowledged()) > 0 {
		a.mem.shareLostAt = now
	}
}

// shareLostCommits sends the list of lost commits to all members if that is due. Their replies are not read, because the next repetition
// repairs a failure.
func (a *decider) shareLostCommits(now time.Time) {
	if a.cfg.Fleet == nil || a.mem.shareLostAt.IsZero() || now.Before(a.mem.shareLostAt) {
		return
	}
	a.mem.shareLostAt = time.Time{}
	if len(a.mem.record.LostCommits.Unacknowledged()) > 0 {
		a.mem.shareLostAt = now.Add(lostCommitsShareInterval)
	}
	text, err := json.Marshal(a.mem.record.LostCommits)
	if err != nil {
		logBug(&a.bugs, now, a.log, "encode lost commits: "+err.Error())
		return
	}
	a.ctx.Send(a.cfg.Fleet, &cluster.Operate{Verb: LostCommitsVerb, Args: []string{a.cfg.Shard.Name, string(text)},
		Timeout: lostCommitsShareInterval, Reply: make(chan cluster.OperationResult, 1)})
}
