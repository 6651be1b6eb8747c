package shard

import (
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/known"
	"fencepost/cluster/evidence"
)

// The election holds the shard's record. The trail and the fleet's judge know some of its facts first, and need those that arrive from
// elsewhere. This file carries them both ways.

// learn takes a record in, wherever it comes from.
func (a *decider) learn(now time.Time, e election.Learnt) {
	a.remember(now)
	before := a.mem.record
	a.elect(now, now, e)
	if !e.IsEarlier && a.mem.record.HasLaterForget(before) {
		a.mem.trail.ForgetWriters()
		a.logTransition(now, zerolog.WarnLevel, "forget", "", "FORGET was run at another process; what was observed after the command is kept")
	}
	a.passOn(now)
}

// passOn gives the trail and the judge what is new in the record.
func (a *decider) passOn(now time.Time) {
	r, before, p := a.mem.record, a.mem.passedOn, &a.mem.peers
	if r.Primary != before.Primary {
		a.mem.trail.RecallPrimary(r.Primary.Value.Copy, r.Primary.Value.Progress, known.Past(now, r.Floor.Seen))
	}
	if !slices.Equal(r.Forks, before.Forks) {
		a.mem.trail.RecallForks(r.Forks.Values())
		a.stale = true
	}
	if r.ForgetAt.After(before.ForgetAt) {
		clear(p.claimed)
		a.judge(now, evidence.OrderKept{At: known.Past(now, r.ForgetAt)})
	}
	p.judges = p.judges || a.cfg.Fleet != nil || len(r.Claims) > 0
	a.feedJudge(now)
	for _, c := range r.Claims {
		if claim, ok := c.Evidence(a.cfg.Shard.Name, now); ok && !slices.Contains(before.Claims, c) {
			a.judge(now, claim)
		}
	}
	a.noteLostCommits(now, before.Lost)
	a.mem.passedOn = r
}

// remember adds to the record what the trail and the judge have found.
func (a *decider) remember(now time.Time) {
	r := a.mem.record
	primary := r.Primary.Value.Copy
	if progress := a.mem.trail.Progress(primary); progress != (known.Progress{}) {
		r.Primary.Set(now, known.Primary{Copy: primary, Progress: progress})
	}
	r.Forks.Replace(now, a.mem.trail.Forks())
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
