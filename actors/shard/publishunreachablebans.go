package shard

import (
	"slices"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/shardstate"
	"fencepost/cluster"
	"fencepost/internal/role"
)

// A member normally publishes its objection to a server together with its observations of that server. A banned server that is down yields
// no observations, but a member that joins must learn of the ban before the server boots. Otherwise the new member would report the
// timeline of a server whose promotion was withdrawn, which stops the writes of the whole fleet.

// banPublishInterval is how often the bans of unreachable servers are published again. Other members ignore a report that is older than
// election.Config.SeatTTL.
const banPublishInterval = 2 * time.Second

// publishUnreachableBans tells the other members about unreachable servers that are banned from election, or whose WAL is known to have
// forked. Each report has the verdict Unknown.
func (a *decider) publishUnreachableBans(now time.Time) {
	if now.Sub(a.mem.peers.barsPublished) < banPublishInterval {
		return
	}
	a.mem.peers.barsPublished = now
	bans := a.election.BansOfUnreachableServers()
	for _, ban := range bans {
		a.publishUnreachableServer(now, ban.WritableServerID, ban.WriteRefusalReason())
	}
	for _, f := range a.mem.trail.ForkedHosts() {
		last := a.election.Last(f.Host)
		// A host that was last seen out of recovery is skipped. The new report would replace the last one, which may carry an election or
		// an objection.
		isSilentStandby := now.Sub(last.Asked) >= banPublishInterval && !last.Verdict.OutOfRecovery()
		isBanned := slices.ContainsFunc(bans, func(l shardstate.ElectionBan) bool { return l.Host == f.Host })
		if isSilentStandby && !isBanned && a.list.has(f.Host) {
			a.publishUnreachableServer(now, election.WritableServerID{Host: f.Host, SystemID: f.SystemID, Timeline: f.Timeline}, role.NoObjection)
		}
	}
}

func (a *decider) publishUnreachableServer(now time.Time, server election.WritableServerID, objection role.WriteRefusalReason) {
	a.ctx.Send(a.cfg.Fleet, &cluster.Publish{
		Shard: a.cfg.Shard.Name,
		Observation: role.Observation{Host: server.Host, Verdict: role.Unknown, SystemID: server.SystemID, Timeline: server.Timeline,
			Source: role.Probe, Asked: now, Answered: now},
		Idle:    a.rest.reportsIdle,
		Opinion: role.SendingMemberConclusions{Objection: objection, Confidence: a.election.IdentityConfidence(), Fork: a.forkToPublish(server.Host, server.SystemID)},
	})
}
