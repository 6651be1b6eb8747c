package shard

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/rs/zerolog"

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

// lostCommits outlives a restart of the actor.
type lostCommits struct {
	list    lost.List
	shareAt time.Time // when the list is sent next; zero for never
}

// recordLostTail adds what this process has seen itself.
func (a *decider) recordLostTail(now time.Time, t trail.Tail) {
	l := &a.mem.lost
	l.list = l.list.Merge(lost.Failover{SystemID: t.SystemID, Timeline: t.Timeline, Fork: t.Fork,
		From: t.From, To: t.To, Bytes: t.Bytes, Since: t.Since, Earlier: t.Earlier})
	l.shareAt = now
}

// mergeLostCommits adds what another member, an earlier process or the operator says.
func (a *decider) mergeLostCommits(now time.Time, m *MergeLostCommits) {
	l := &a.mem.lost
	waiting := l.list.Unacknowledged()
	l.list = l.list.Merge(m.Failovers...)
	for _, f := range waiting {
		if l.list.HasAcknowledged(f) {
			a.logTransition(now, zerolog.InfoLevel, "acknowledge", f.From, "ACKNOWLEDGE: an operator knows of the commits that were lost after "+f.Position())
			l.shareAt = now
		}
	}
	senderMissedAcknowledgement := slices.ContainsFunc(m.Failovers.Unacknowledged(), l.list.HasAcknowledged)
	beginsToShare := l.shareAt.IsZero() && len(l.list.Unacknowledged()) > 0
	if senderMissedAcknowledgement || beginsToShare {
		l.shareAt = now
	}
}

// shareLostCommits sends the list to all members if that is due. Nobody reads their answers, because repetition repairs a failure.
func (a *decider) shareLostCommits(now time.Time) {
	l := &a.mem.lost
	if a.cfg.Fleet == nil || l.shareAt.IsZero() || now.Before(l.shareAt) {
		return
	}
	l.shareAt = time.Time{}
	if len(l.list.Unacknowledged()) > 0 {
		l.shareAt = now.Add(shareLostEvery)
	}
	text, err := json.Marshal(l.list)
	if err != nil {
		logBug(&a.bugs, now, a.log, "encode lost commits: "+err.Error())
		return
	}
	a.ctx.Send(a.cfg.Fleet, &cluster.Operate{Verb: LostCommitsVerb, Args: []string{a.cfg.Shard.Name, string(text)},
		Timeout: shareLostEvery, Reply: make(chan cluster.OperationResult, 1)})
}
