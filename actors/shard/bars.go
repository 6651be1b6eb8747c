package shard

import (
	"slices"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/known"
	"fencepost/cluster"
	"fencepost/internal/role"
)

// A member tells the others what it has against a server together with that server's answers. A barred server that is down gives no
// answers, and yet a member that joins must know of the bar before the server boots. Otherwise it would report a withdrawn server's
// timeline, which stops the writes of the whole fleet.

// barsEvery is how often those bars are repeated. The others ignore a report that is older than election.Config.SeatTTL.
const barsEvery = 2 * time.Second

// publishSilentBars tells the others of the barred and the forked servers that do not answer. Each report has the verdict Unknown, which members of
// older versions ignore.
func (a *decider) publishSilentBars(now time.Time) {
	if now.Sub(a.mem.peers.barsPublished) < barsEvery {
		return
	}
	a.mem.peers.barsPublished = now
	losers := a.election.SilentLosers()
	for _, loser := range losers {
		a.publishSilent(now, loser.Copy, loser.Objection())
	}
	for _, f := range a.mem.trail.Forks() {
		last := a.election.Last(f.Host)
		// The report would replace the last one about a writable server, which may carry a seat or an objection.
		isSilentStandby := now.Sub(last.Asked) >= barsEvery && !last.Verdict.OutOfRecovery()
		isLoser := slices.ContainsFunc(losers, func(l known.Bar) bool { return l.Host == f.Host })
		if isSilentStandby && !isLoser && a.list.has(f.Host) {
			a.publishSilent(now, election.Copy{Host: f.Host, SystemID: f.SystemID, Timeline: f.Timeline}, role.NoObjection)
		}
	}
}

func (a *decider) publishSilent(now time.Time, server election.Copy, objection role.Objection) {
	a.ctx.Send(a.cfg.Fleet, &cluster.Publish{
		Shard: a.cfg.Shard.Name,
		Observation: role.Observation{Host: server.Host, Verdict: role.Unknown, SystemID: server.SystemID, Timeline: server.Timeline,
			Source: role.Probe, Asked: now, Answered: now},
		Idle:    a.rest.idle,
		Opinion: role.Opinion{Objection: objection, Standing: a.election.Standing(), Fork: a.forkToPublish(server.Host, server.SystemID)},
	})
}
