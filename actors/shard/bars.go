package shard

import (
	"time"

	"fencepost/cluster"
	"fencepost/internal/role"
)

// A member tells the others what it has against a server together with that server's answers. A barred server that is down gives no
// answers, and yet a member that joins must know of the bar before the server boots. Otherwise it would report a withdrawn server's
// timeline, which stops the writes of the whole fleet.

// barsEvery is how often those bars are repeated. The others ignore a report that is older than election.Config.SeatTTL.
const barsEvery = 2 * time.Second

// publishSilentBars tells the others of the barred servers that do not answer. Each report has the verdict Unknown, which members of
// older versions ignore.
func (a *decider) publishSilentBars(now time.Time) {
	if now.Sub(a.mem.peers.barsPublished) < barsEvery {
		return
	}
	a.mem.peers.barsPublished = now
	for _, loser := range a.election.SilentLosers() {
		a.ctx.Send(a.cfg.Fleet, &cluster.Publish{
			Shard: a.cfg.Shard.Name,
			Observation: role.Observation{Host: loser.Host, Verdict: role.Unknown, SystemID: loser.SystemID, Timeline: loser.Timeline,
				Source: role.Probe, Asked: now, Answered: now},
			Idle:    a.rest.idle,
			Opinion: role.Opinion{Objection: loser.Objection(), Standing: a.election.Standing()},
		})
	}
}
