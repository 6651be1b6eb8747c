package shard

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/known"
	"fencepost/actors/shard/lost"
	"fencepost/actors/shard/trail"
	"fencepost/cluster"
)

// This file remembers the failovers that lost commits until an operator acknowledges them, and shares them with the fleet.

// LostCommitsVerb is the fleet operation by which a member shares its list. The arguments are the shard's name and a lost.List as
// JSON. The receiver passes the list to its shard as MergeLostCommits.
const LostCommitsVerb = "LOST COMMITS"

// shareLostEvery is how often a member repeats its list while it has an unacknowledged failover. That reaches members that
// start later, and makes the others answer if this one has missed the acknowledgement.
const shareLostEvery = 5 * time.Second

// recordLostTail adds what this process has seen itself.
func (a *decider) recordLostTail(now time.Time, t trail.Tail) {
	a.mergeLostCommits(now, lost.List{{SystemID: t.SystemID, Timeline: t.Timeline, Fork: t.Fork,
		From: t.From, To: t.To, Bytes: t.Bytes, Since: t.Since, Earlier: t.Earlier}})
	a.mem.shareLostAt = now
}

// mergeLostCommits adds what this member, another one or the operator says.
func (a *decider) mergeLostCommits(now time.Time, reports lost.List) {
	a.learn(now, election.Learnt{Record: known.Record{Lost: reports}})
	senderMissedAcknowledgement := slices.ContainsFunc(reports.Unacknowledged(), a.mem.record.Lost.HasAcknowledged)
	if senderMissedAcknowledgement {
		a.mem.shareLostAt = now
	}
}

// noteLostCommits acts on a change of the record's list.
func (a *decider) noteLostCommits(now time.Time, before lost.List) {
	list := a.mem.record.Lost
	for _, f := range before.Unacknowledged() {
		if list.HasAcknowledged(f) {
			a.logTransition(now, zerolog.InfoLevel, "acknowledge", f.From, "ACKNOWLEDGE: an operator knows of the commits that were lost after "+f.Position())
			a.mem.shareLostAt = now
		}
	}
	if a.mem.shareLostAt.IsZero() && len(list.Unacknowledged()) > 0 {
		a.mem.shareLostAt = now
	}
}

// shareLostCommits sends the list to all members if that is due. Nobody reads their answers, because repetition repairs a failure.
func (a *decider) shareLostCommits(now time.Time) {
	if a.cfg.Fleet == nil || a.mem.shareLostAt.IsZero() || now.Before(a.mem.shareLostAt) {
		return
	}
	a.mem.shareLostAt = time.Time{}
	if len(a.mem.record.Lost.Unacknowledged()) > 0 {
		a.mem.shareLostAt = now.Add(shareLostEvery)
	}
	text, err := json.Marshal(a.mem.record.Lost)
	if err != nil {
		logBug(&a.bugs, now, a.log, "encode lost commits: "+err.Error())
		return
	}
	a.ctx.Send(a.cfg.Fleet, &cluster.Operate{Verb: LostCommitsVerb, Args: []string{a.cfg.Shard.Name, string(text)},
		Timeout: shareLostEvery, Reply: make(chan cluster.OperationResult, 1)})
}
