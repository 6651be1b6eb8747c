package cluster

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"fencepost/cluster/membership"
	"fencepost/internal/config"

	"github.com/asynkron/protoactor-go/actor"
)

// This file is how a member finds the others, and when it may grant writes.

// relookup is the time between two rounds in which the names of the settings are looked up.
const relookup = 10 * time.Second

// NamesSettleIn is how long a new member may need to find the others by a name. CoreDNS caches an answer for 30 seconds, also one from
// before the members existed. The next round follows within relookup, which jitters.
const NamesSettleIn = 30*time.Second + relookup + 5*time.Second

// joinsByName reports whether finding the others depends on DNS.
func (c *Config) joinsByName() bool {
	return slices.ContainsFunc(c.Join, func(entry string) bool {
		_, err := netip.ParseAddrPort(entry)
		return err != nil
	})
}

// joinAgain begins a round of attempts to join who is not known to be alive: often at first, then every relookup, and in between those who
// were missing. memberlist itself never gets over a partition that was long enough for both sides to forget each other.
func (f *fleet) joinAgain(now time.Time) {
	if f.link != nil && f.joining {
		f.link.knock(f.missing)
	}
	if f.link == nil || f.joining || f.rounds.next.IsZero() || now.Before(f.rounds.next) {
		return
	}
	f.joining = true
	if f.ready && (f.joined || now.Sub(f.expectedAt) > expectFor) {
		f.expected = nil
	}
	alive := f.roster.reached()
	var dead []netip.AddrPort
	for _, m := range f.silentMembers() {
		dead = append(dead, m.node.addr)
	}
	if now.Before(f.rounds.lookup) {
		f.link.join(f.cfg, nil, alive, slices.Concat(dead, f.expected, f.missing))
		f.rounds.next = f.rounds.lookup
		return
	}
	f.link.join(f.cfg, f.cfg.Join, alive, append(dead, f.expected...))
	f.joins++
	f.rounds.lookup = now.Add(jittered(min(relookup, 250*time.Millisecond<<min(f.joins, 8))))
	f.rounds.next = f.rounds.lookup
}

// jittered is about d, so that a fleet does not join in step.
func jittered(d time.Duration) time.Duration { return d - d/20 + rand.N(d/10+1) }

// rounds says when the next round of attempts to join begins, and the next one with the names of the settings. Zero: the fleet is not open.
type rounds struct{ next, lookup time.Time }

// hurry has a round with names begin as soon as none is under way.
func (r *rounds) hurry(now time.Time) {
	if !r.next.IsZero() {
		r.next, r.lookup = now, now
	}
}

// retry is the time between two attempts to join a member that is missing: twice in the time that it waits when it starts. It may have
// no seed to join, and an old primary beside it. Many members share the attempts: one that reaches it tells the others.
func retry(wait time.Duration, alive int) time.Duration {
	return min(relookup, max(wait/2, 500*time.Millisecond)*time.Duration(max(1, alive/3)))
}

func (f *fleet) joinedRound(ctx actor.Context, now time.Time, msg *joined) {
	f.joining = false
	f.counts.joins += uint64(msg.tried)
	f.counts.joined += uint64(msg.tried - len(msg.missing))
	if f.missing = msg.missing; len(f.missing) > 0 {
		if again := now.Add(jittered(retry(f.cfg.JoinWait, f.roster.alive()))); again.Before(f.rounds.next) {
			f.rounds.next = again
		}
	}
	for _, name := range msg.unresolved {
		f.journal.obstacles.record(now, JoinFailure{Cause: CauseUnresolvedName, Peer: name})
	}
	if f.heard {
		f.joined = true
	}
	f.becomeReady(ctx, now)
	f.arm(now)
}

// becomeReady says Ready when it is time to.
func (f *fleet) becomeReady(ctx actor.Context, now time.Time) {
	knowsFleet := !f.awaitsPause && (f.joined || f.cfg.alone(f.expected))
	if !f.ready && (knowsFleet || !now.Before(f.endOfJoinWait())) {
		f.ready = true
		f.store.ready.Store(true)
		f.store.orders.markSynced()
		f.cfg.Log.Info().Bool("joined", f.joined).Int("members", f.roster.alive()).Msg("fleet: ready")
	}
	if !f.ready {
		return
	}
	for _, subs := range f.subscribers {
		for _, s := range subs {
			f.sayReady(ctx, s)
		}
	}
}

// extraJoinWait is how much longer than JoinWait a starting member waits for members that the servers show to be running. It is short,
// because the fleet's port may be blocked for good, and the locks may be those of another fleet.
const extraJoinWait = 5 * time.Second

// endOfJoinWait returns when a starting member stops waiting for the others. Members that run may know of a failover, or be paused.
func (f *durable) endOfJoinWait() time.Time {
	isLockFresh := time.Since(f.otherLockSeenAt) < 2*lockScanPeriod
	if isLockFresh && !f.joined {
		return f.waitUntil.Add(extraJoinWait)
	}
	return f.waitUntil
}

// alone reports whether neither the settings nor the state files name a member to wait for.
func (c *Config) alone(expected []netip.AddrPort) bool {
	return len(c.Join) == 0 && c.Size <= 1 && len(expected) == 0
}

const (
	// maxExpected bounds what state files may say of members.
	maxExpected = 256
	// expectFor is how long a member that finds nobody goes on calling their former addresses, which may belong to another fleet by now.
	expectFor = time.Minute
)

// expect records where members were reached before a restart. A member whose settings name none to join looks for them there, and waits for
// them like for those of its settings.
func (f *fleet) expect(now time.Time, members []netip.AddrPort) {
	for _, a := range members {
		if !slices.Contains(f.expected, a) && len(f.expected) < maxExpected {
			f.expected = append(f.expected, a)
			f.expectedAt = now
			f.rounds.hurry(now)
			f.arm(now)
		}
	}
	if f.ready && !f.joined && !f.cfg.alone(f.expected) && now.Before(f.waitUntil) { // it was ready because it knew of no other member
		f.ready = false
		f.store.ready.Store(false)
	}
}

func (f *fleet) sendMembersToShards(ctx actor.Context) {
	members := f.membership()
	for _, subs := range f.subscribers {
		for _, s := range subs {
			s.sendMembers(ctx, members)
		}
	}
}

// sendMembers tells a shard where the other members are, and how many there have to be, if that is new to it.
func (s *subscriber) sendMembers(ctx actor.Context, m Members) {
	isSameRun := func(a, b membership.Entry) bool {
		wasKept := a.UpdatedAt.Sub(b.UpdatedAt).Abs() > time.Minute // The time jitters with each merge, and jumps with membership.PostponeExpiry.
		return a.Boot == b.Boot && a.PresenceChanges == b.PresenceChanges && a.LockUse == b.LockUse && !wasKept
	}
	isSameRule := m.Quorum == s.members.Quorum && m.QuorumAtStart == s.members.QuorumAtStart && m.IsStrict == s.members.IsStrict
	if !isSameRule || !slices.Equal(s.members.Addrs, m.Addrs) || !slices.EqualFunc(s.members.Missing, m.Missing, isSameRun) {
		s.members = m
		ctx.Send(s.to, &m)
	}
}

func (f *fleet) membership() Members {
	missing, _ := f.missingMembers()
	writtenOff := slices.DeleteFunc(f.runsToCheckByLock(), func(e membership.Entry) bool { return !e.HasLeft() })
	return Members{Addrs: f.roster.reached(), Quorum: f.quorum(), QuorumAtStart: f.quorumAtStart(),
		IsStrict: f.cfg.Isolated == config.IsolatedFence, Missing: append(missing, writtenOff...)}
}

func (f *fleet) sayReady(ctx actor.Context, s *subscriber) {
	if f.ready && !s.ready {
		s.ready = true
		s.sendMembers(ctx, f.membership()) // before it grants anything
		ctx.Send(s.to, &Ready{Joined: f.joined})
	}
}
