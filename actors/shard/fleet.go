package shard

import (
	"maps"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/shardstate"
	"fencepost/cluster"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// This file is what a shard tells the fleet, and what it makes of what the fleet says: see evidence.Judge.

// peers is what is kept of the fleet over a restart of the actor.
type peers struct {
	judge        evidence.Judge
	seat         election.Seat // the one in force
	ready        bool          // the shard may grant writes, as far as the fleet is concerned
	isolated     string        // why it may not, because this member may have been cut off; "": it may
	published    map[role.Host]published
	claimed      map[role.Host]claimed // told to the others: who was seen on the floor
	hasNewClaims bool                  // the judge may have adopted claims that the record lacks
	judges       bool                  // there is something of others to judge
	lacksMark    bool                  // what the fleet was told last; see publishLivenessLockStatus

	quorum           int       // of the last cluster.Members
	lostQuorumAt     time.Time // since when this member has heard fewer; zero while it hears enough
	membersOnPrimary int       // how many members had their liveness lock on the primary at the last scan

	ownOrderAt    time.Time // when the last FORGET was given on this member's own console
	tookOverAt    time.Time // when another member's generation was last adopted
	barsPublished time.Time // see publishUnreachableBans
}

// published is what the others were told of a host last.
type published struct {
	verdict  role.Verdict
	timeline uint32
	conclusions
	at time.Time
}

// conclusions are what the others are told of a host besides its answer. They can change without a new answer.
type conclusions struct {
	seat    uint64
	idle    bool
	opinion role.SendingMemberConclusions
}

func (a *decider) conclusionsAbout(o role.Observation) conclusions {
	opinion := a.election.AssessmentForPeers(o)
	opinion.Fork = a.forkToPublish(o.Host, o.SystemID)
	return conclusions{seatOf(a.election.View(), o.Host), a.rest.reportsIdle, opinion}
}

// claimed is the last claim that the others were told about a host.
type claimed struct {
	floor   role.Floor
	started time.Time
	seen    time.Time
}

// publishEvery is how often the others are sent what has not changed.
const publishEvery = 500 * time.Millisecond

// joinFleet asks for what the others say.
func (a *decider) joinFleet(now time.Time) {
	p := &a.mem.peers
	if p.seat.Host != "" {
		a.elect(now, now, p.seat)
	}
	if a.cfg.Fleet == nil {
		p.ready = true
		return
	}
	subscribe := &cluster.Subscribe{Shard: a.cfg.Shard.Name, To: a.ctx.Self(), Generation: a.mem.record.Generation}
	for _, c := range a.mem.record.Claims {
		if claim, ok := c.ToGossip(subscribe.Shard, now); ok {
			subscribe.Claims = append(subscribe.Claims, claim.Record)
		}
	}
	for _, member := range a.mem.record.MemberAddrs.Values() {
		subscribe.Members = append(subscribe.Members, member.AddrPort)
	}
	for _, absentee := range a.mem.record.MissingMembers.Values() {
		if entry, ok := absentee.ToRosterEntry(now); ok {
			subscribe.Missing = append(subscribe.Missing, entry)
		}
	}
	a.ctx.Send(a.cfg.Fleet, subscribe)
	a.rebroadcastLastForget(now)
	a.feedJudge(now)
}

// adopted are the claims that raise the floor of a cluster here.
func (p *peers) adopted(cluster uint64) (claims []shardstate.FloorClaim) {
	for _, c := range p.judge.Adopted(shardstate.MaxFloorClaims) {
		if c.Record.Floor.SystemID == cluster {
			claims = append(claims, shardstate.FloorClaimFromGossip(c))
		}
	}
	return claims
}

// feedJudge gives the judge the shard's own view. It is called after every step.
func (a *decider) feedJudge(now time.Time) {
	if !a.mem.peers.judges {
		return
	}
	v := a.election.View()
	a.judge(now, evidence.Decided{
		Elected: v.Elected, Floor: v.Floor, Silence: a.mem.settings.Election.SeatTTL(), Seat: v.Seat, Standing: a.election.IdentityConfidence(),
		IsConfirmedByManager: a.election.IsConfirmedByManager(now), NotRunning: a.hostsNotRunning(now), HasYielded: a.election.HasYielded(),
	})
	for _, h := range a.list {
		o := a.election.Last(h.Host)
		if !o.Asked.IsZero() && a.mem.peers.published[h.Host].conclusions != a.conclusionsAbout(o) {
			a.publishObserved(now, o)
		}
	}
	if a.cfg.Fleet == nil {
		return
	}
	a.publishUnreachableBans(now)
	for _, c := range a.mem.peers.unclaimed(a.election) {
		c.Shard = a.cfg.Shard.Name
		a.ctx.Send(a.cfg.Fleet, c)
	}
}

// unclaimed says who was seen on the floor, once for each host and start of its server.
func (p *peers) unclaimed(m *election.Machine) (news []*cluster.PublishFloorClaim) {
	v := m.View()
	own := v.Floor
	own.Timeline = v.Own
	if own.Timeline == 0 {
		return p.unclaimedInDispute(m)
	}
	claim := func(h role.Host, at, started time.Time) {
		last := p.claimed[h]
		hasRestarted := !started.IsZero() && !started.Equal(last.started)
		// A FORGET that this member has missed voids its earlier sightings for the others, who must know where it still writes.
		mayBeVoid := h == v.Elected && !last.seen.After(p.tookOverAt) && at.After(p.tookOverAt)
		if last.floor != own || hasRestarted || mayBeVoid {
			maps.DeleteFunc(p.claimed, func(_ role.Host, c claimed) bool { return c.floor != own })
			p.claimed[h] = claimed{own, started, at}
			news = append(news, &cluster.PublishFloorClaim{Host: h, Floor: own, At: at, Started: started})
		}
	}
	seen := false
	for o := range m.FloorObservations() {
		seen = true
		claim(o.Host, o.Asked, o.Started)
	}
	if host := m.Record().Floor.Host; !seen && host != "" {
		claim(host, v.Seen, time.Time{}) // an earlier process or actor saw it there
	}
	return news
}

// unclaimedInDispute is unclaimed for a member whose hosts belong to different clusters. Each claim names its own cluster.
func (p *peers) unclaimedInDispute(m *election.Machine) (news []*cluster.PublishFloorClaim) {
	for _, o := range m.MixedClusterPromotions() {
		floor := role.Floor{SystemID: o.SystemID, Generation: m.View().Floor.Generation, Timeline: o.Timeline}
		if last := p.claimed[o.Host]; last.floor == floor && last.started.Equal(o.Started) {
			continue
		}
		p.claimed[o.Host] = claimed{floor, o.Started, o.Asked}
		news = append(news, &cluster.PublishFloorClaim{Host: o.Host, Floor: floor, At: o.Asked, Started: o.Started})
	}
	return news
}

// publishObserved tells the judge and the others of an answer: what is new at once, the rest now and then.
func (a *decider) publishObserved(now time.Time, o role.Observation) {
	if !a.mem.peers.judges {
		return
	}
	a.judge(now, evidence.OwnObserved{Observation: o})
	if a.cfg.Fleet == nil {
		return
	}
	last := a.mem.peers.published[o.Host]
	c := a.conclusionsAbout(o)
	unchanged := last.verdict == o.Verdict && last.timeline == o.Timeline && last.conclusions == c
	if unchanged && now.Sub(last.at) < publishEvery {
		return
	}
	a.mem.peers.published[o.Host] = published{o.Verdict, o.Timeline, c, now}
	a.ctx.Send(a.cfg.Fleet, &cluster.Publish{Shard: a.cfg.Shard.Name, Observation: o, Seat: c.seat, Idle: c.idle, Opinion: c.opinion})
}

// vacateRemovedSeat tells the others that the primary is this member's no longer, if the new list lacks it. They would hear nothing
// more about that host, and keep writes from every other server on its timeline until the seat has expired.
func (a *decider) vacateRemovedSeat(list hostList) {
	elected := a.election.View().Elected
	if a.cfg.Fleet == nil || elected == "" || list.has(elected) {
		return
	}
	opinion := role.SendingMemberConclusions{Confidence: a.election.IdentityConfidence()}
	a.ctx.Send(a.cfg.Fleet, &cluster.Publish{Shard: a.cfg.Shard.Name, Observation: a.election.Last(elected), Opinion: opinion})
}

// seatOf is the host's seat in a view; 0 if it is not the primary.
func seatOf(v election.View, h role.Host) uint64 {
	if v.Elected == h {
		return v.Seat
	}
	return 0
}

// judge gives the judge an event, and executes what it makes of it.
func (a *decider) judge(now time.Time, e evidence.Event) {
	switch e.(type) {
	case evidence.FloorClaim, evidence.ForgetOrdered, evidence.Hosts:
		a.mem.peers.hasNewClaims = true
	}
	for _, e := range a.mem.peers.judge.Step(now, e) {
		switch e := e.(type) {
		case evidence.Floor:
			a.mem.peers.hasNewClaims = true
			a.elect(now, now, election.FloorClaim(e))
		case evidence.Doubt:
			a.elect(now, now, election.Hint{Host: e.Host, Why: "reported by another member: " + e.Why})
			a.monitors.probeAfterLoss(a.ctx, e.Host, a.election.View().Elected)
		case evidence.Probe:
			a.monitors.probe(a.ctx, e.Host)
		case evidence.Seat:
			a.mem.peers.seat = election.Seat(e)
			a.elect(now, now, a.mem.peers.seat)
		case evidence.Objection:
			server := election.WritableServerID{Host: e.Host, SystemID: e.SystemID, Timeline: e.Timeline}
			a.elect(now, now, election.PeerObjects{WritableServerID: server, Objection: e.Objection, Member: e.Member, At: e.At, Remembered: e.Remembered})
		case evidence.FleetAgrees:
			a.elect(now, now, election.FleetAgrees{})
		case evidence.YieldOver:
			a.elect(now, now, election.YieldOver{})
		case evidence.Isolated:
			level, why := a.mem.peers.isolate(e)
			a.logTransition(now, level, "isolated", "", why)
			a.stale = true
		case evidence.TakeOver:
			a.mem.peers.tookOverAt = now
			a.elect(now, now, election.TakeOver{Generation: e.Generation})
		case evidence.Forget:
			a.mem.history.counts.Forgets++
			a.mem.trail.ClearForkedWriterFlags()
			clear(a.mem.peers.claimed) // what the others were told before the order may be void for them: tell it again
			a.logTransition(now, zerolog.WarnLevel, "forget", "", "FORGET: the system identifier and highest timeline were cleared; what was observed after the command is kept")
			a.elect(now, now, election.Forget{Generation: e.Generation, At: e.At, Relayed: !e.At.Equal(a.mem.peers.ownOrderAt)})
		case evidence.Refused:
			a.log.Warn().Str("host", string(e.Host)).Str("member", e.Member).Str("reason", e.Why).Msg("shard: a peer's claim was rejected")
		}
	}
}

// maxMembers is how many addresses of other members are kept.
const maxMembers = 64

// hearMembers takes in that others have come or gone. The last one's address is kept, so that a later process looks for it.
func (a *decider) hearMembers(now time.Time, m *cluster.Members) {
	var present []shardstate.MemberAddr
	for _, addr := range m.Addrs[:min(len(m.Addrs), maxMembers)] {
		present = append(present, shardstate.MemberAddr{AddrPort: addr})
	}
	var missing []shardstate.MissingMember
	for _, entry := range m.Missing[:min(len(m.Missing), maxMembers)] {
		missing = append(missing, shardstate.MissingMemberFromRoster(entry))
	}
	r := a.mem.record
	r.MissingMembers.Replace(now, missing)
	if present != nil {
		r.MemberAddrs.Replace(now, present)
	}
	a.mergeRecord(now, election.Learnt{Record: r})
	a.mem.peers.countHeard(now, len(m.Addrs)+1, m.Quorum)
	a.judge(now, evidence.MembersHeard{Heard: len(m.Addrs) + 1, Quorum: m.Quorum, QuorumAtStart: m.QuorumAtStart,
		TTL: a.mem.settings.Election.TTL, IsStrict: m.IsStrict})
}

func (p *peers) countHeard(now time.Time, heard, quorum int) {
	p.quorum = quorum
	if heard >= quorum {
		p.lostQuorumAt = time.Time{}
	} else if p.lostQuorumAt.IsZero() {
		p.lostQuorumAt = now
	}
}

// locksOutlastPartition is how long the liveness locks of other members can stay on the primary after a partition. A server drops them
// after about 22 s, and a partition may take some seconds to spread.
const locksOutlastPartition = 30 * time.Second

// hostsNotRunning returns the hosts at which no server is known to run, so that none can have been promoted there.
func (a *decider) hostsNotRunning(now time.Time) (hosts []role.Host) {
	// If enough members are connected to the primary, only the fleet's port is blocked. A machine that reboots is then silent, not cut off.
	isNetworkWhole := a.mem.peers.membersOnPrimary >= a.mem.peers.quorum
	isOnlyPortBlocked := isNetworkWhole && now.Sub(a.mem.peers.lostQuorumAt) > locksOutlastPartition
	for _, h := range a.list {
		w := a.monitors.hosts[h.Host]
		// A refused connection is not enough, because a firewall may refuse it.
		hasShutDown := w != nil && w.shutdownAt.After(w.asked)
		isStillDown := hasShutDown && (isNetworkWhole || !w.mayBeRunningUnreachable())
		// A partition would have taken the server away together with the other members.
		hasCrashed := isOnlyPortBlocked && w != nil && w.asked.After(a.mem.peers.lostQuorumAt)
		if isStillDown || hasCrashed || a.election.IsUnusedAddress(h.Host) {
			hosts = append(hosts, h.Host)
		}
	}
	return hosts
}

// isolate: this member may have been cut off from the others together with an old primary, or is so no longer.
func (p *peers) isolate(e evidence.Isolated) (level zerolog.Level, why string) {
	p.isolated = e.Why
	if e.Why == "" {
		return zerolog.InfoLevel, "writes are allowed again"
	}
	return zerolog.WarnLevel, e.Why
}

// ready: the fleet has been heard, or there is nobody to hear.
func (a *decider) ready(now time.Time, m *cluster.Ready) {
	if a.mem.peers.ready {
		return
	}
	a.mem.peers.ready, a.stale = true, true
	why := "no other member answered, so this member allows writes based on its own checks"
	if m.Joined {
		why = "received the other members' checks of the hosts"
	}
	a.logTransition(now, zerolog.InfoLevel, "fleet", "", why)
	a.elect(now, now, election.FleetHeard{})
}
