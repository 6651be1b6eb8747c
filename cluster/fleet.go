package cluster

import (
	"net/netip"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/hashicorp/memberlist"
	"github.com/rs/zerolog"

	"fencepost/cluster/configdrift"
	"fencepost/cluster/connquota"
	"fencepost/cluster/evidence"
	"fencepost/cluster/membership"
	"fencepost/internal/guard"
	"fencepost/internal/supervision"
)

// Props spawns the fleet's actor, on the ordinary dispatcher; one actor per Props. The settings must pass Check.
func Props(c Config) *actor.Props {
	cfg := c.withDefaults()
	keys := &memberlist.Keyring{}
	shared := &durable{
		store: newStore(cfg.Boot, cfg.Orders), subscribers: make(map[string][]*subscriber), names: make(map[evidence.Shard]string),
		journal: newJournal(cfg.Log), keys: keys, roster: newRoster(cfg.TwinAfter), arriving: make(map[evidence.Boot]time.Time),
		ledger: connquota.NewAllocator(time.Now(), cfg.Boot),
	}
	setKeys(keys, cfg.Keys)
	return supervision.PropsWithBackoff(func() actor.Actor {
		own := cfg
		return &fleet{cfg: &own, durable: shared, requests: make(map[uint64]*request), served: make(map[uint64]*servedRequest)}
	}, supervision.WithDeepStack())
}

// durable is what a restarted actor finds again. The actor alone uses it, but for what says otherwise.
type durable struct {
	store         *store
	journal       *journal
	roster        *roster
	arriving      map[evidence.Boot]time.Time // until when; see newMemberGrace
	keys          *memberlist.Keyring
	subscribers   map[string][]*subscriber // by shard
	names         map[evidence.Shard]string
	attached      Attach
	meta          meta
	alike         map[string]string
	settingsPages map[string][][]string // See paginateSettingsRows.
	differences   []configdrift.Difference
	ready         bool
	joined        bool
	counts        counts
	waitUntil     time.Time
	awaitsPause   bool             // it started during a switchover, and is not ready before waitUntil
	expected      []netip.AddrPort // members of before a restart of the process
	formerPeers   int              // how many of them are not on the roster
	expectedAt    time.Time        // when the last of them was added
	configured    *Configure
	requestID     uint64

	search   membership.CrashDetector
	lookedAt time.Time // when the shards were last asked for the marks
	// otherLockSeenAt is when a server last showed the liveness lock of another process, or zero.
	otherLockSeenAt time.Time

	ledger          *connquota.Allocator
	shareGeneration uint64
	summaryEdition  uint64
}

// subscriber is a shard.
type subscriber struct {
	to    *actor.PID
	ready bool // it got Ready
	// members are those that it was told of last.
	members   Members
	lacksMark bool // see SetMarking
}

// fleet is the actor.
type fleet struct {
	cfg *Config
	*durable
	link    *link    // nil: not open
	opening *opening // nil: not under way
	send    func(any)

	tickGeneration uint64
	timer          *time.Timer
	shareTimer     *time.Timer
	ticked         time.Time // last
	backlog        backlog
	openAgain      time.Time // zero: it is being opened, or is open
	rounds         rounds
	missing        []netip.AddrPort // those that the last round did not reach
	joins          int              // rounds so far
	joining        bool             // a round is under way
	heard          bool             // the state of some other member
	closing        bool
	requests       map[uint64]*request
	served         map[uint64]*servedRequest
	earlyCancels   []earlyCancel // the oldest first
}

// Receive implements actor.Actor.
func (f *fleet) Receive(ctx actor.Context) {
	now := time.Now()
	f.noticeStandstill(now)
	switch msg := ctx.Message().(type) {
	case *actor.Started:
		f.started(ctx, now)
	case *tick:
		f.tick(ctx, now, msg)
	case *shareTick:
		f.handleQuotaTick(now, msg)
	case *opened:
		f.opened(now, msg)
	case *received:
		f.store.waiting.Add(-1)
		f.received(ctx, now, msg)
	case *receivedState:
		f.store.waiting.Add(-1)
		f.receivedState(ctx, now, msg)
	case *nodeSeen:
		f.nodeSeen(now, msg)
		f.sendMembersToShards(ctx) // The process may stop before the next tick, and its state files must know this member.
	case *nodeGone:
		f.nodeGone(now, msg)
	case *pinged:
		f.pinged(now, msg)
	case *joined:
		f.joinedRound(ctx, now, msg)
	case *undelivered:
		f.undelivered(msg)
	case *closed:
		ctx.Stop(ctx.Self())
	case *actor.Terminated:
		f.terminated(msg.Who)
	case *actor.Stopping, *actor.Restarting:
		f.end()
	case *actor.Stopped:
	default:
		f.receiveOthers(ctx, now)
	}
}

// receiveOthers takes the messages of other actors.
func (f *fleet) receiveOthers(ctx actor.Context, now time.Time) {
	switch msg := ctx.Message().(type) {
	case *Subscribe:
		f.subscribe(ctx, now, msg)
	case *PublishNotice:
		publishNotice(f, now, msg)
	case *Publish:
		f.publish(now, msg)
	case *PublishFloorClaim:
		f.publishFloorClaim(ctx, now, msg)
	case *ForgetOrdered:
		f.forgetOrdered(now, msg)
	case *SetMarking:
		f.setLivenessLockState(msg)
	case *MarksSeen:
		f.applyLivenessLockScan(now, msg.Look)
	case *CancelFor:
		f.forwardCancel(now, msg)
	case *Operate:
		f.operate(ctx, now, msg)
	case *OperationDone:
		f.operationDone(now, msg)
	case *Dismiss:
		f.dismissMember(now, msg.Member)
	case *SpreadOrders:
		f.sendRosterAndOrders(f.store.orders.Encode(), f.roster.others()...)
	case *Attach:
		f.attach(msg)
	case *SetDraining:
		f.meta.Draining = msg.Draining
		f.announceMetaIfChanged()
		f.updateSettingsDifferences()
	case *PublishSummary:
		f.publishSummary(msg.Text)
	case *SetLoad:
		f.store.load.Store(uint64(msg.Clients)<<32 | uint64(msg.Servers))
	case *SetSettings:
		f.setSettings(msg)
	case *Configure:
		f.configured = msg
		f.configure(now)
		f.applyServerLimit(now)
	case *Describe:
		answer(msg.Reply, f.describe(now))
	case *Scrape:
		answer(msg.Reply, f.families())
	case *Close:
		f.close()
	default:
		f.cfg.Log.Error().Type("message_type", msg).Msg("fleet: unhandled message")
	}
}

// ReceiveWhileDown implements supervision.DowntimeResponder.
func (f *fleet) ReceiveWhileDown(ctx actor.Context) (keep bool) {
	switch msg := ctx.Message().(type) {
	case *Describe, *Scrape, *SetLoad:
		f.receiveOthers(ctx, time.Now())
	case *CancelFor:
		if msg.Done != nil {
			msg.Done()
		}
	case *Close, *closed:
		ctx.Stop(ctx.Self())
	case *Publish, *PublishSummary, *MarksSeen, *pinged: // They are repeated.
	case *Operate: // Its sender has a time limit, after which the operation must not begin.
	default:
		return true
	}
	return false
}

// ownerOf is supervision.PanicForwarder for the actor that send reaches. The actor is restarted with a new link.
func ownerOf(send func(any)) guard.PanicHandler {
	return func(p *guard.Panic) { send(p) }
}

// answer never blocks: a caller without room for the answer gets none.
func answer[T any](to chan<- T, v T) {
	select {
	case to <- v:
	default:
	}
}

func (f *fleet) started(ctx actor.Context, now time.Time) {
	root, self := ctx.ActorSystem().Root, ctx.Self()
	f.send = func(m any) { root.Send(self, m) }
	if f.meta.Member == "" {
		f.meta = meta{Boot: f.cfg.Boot, PeerID: f.cfg.PeerID, Member: f.cfg.Member, Version: f.cfg.Version, Admin: f.cfg.AdminAddr}
		f.meta.HasRandomPeerID = f.cfg.Renumbered != nil
		f.waitUntil = now.Add(f.cfg.JoinWait)
	}
	f.configure(now)
	f.announceLivenessLockState()
	f.storeMeta()
	for _, m := range f.roster.others() { // of before a restart: those who are still there will be seen again
		f.roster.gone(now, m.node.name)
		f.store.locked(func(t *evidence.Table) { t.Left(now, m.Boot) })
	}
	for _, m := range f.roster.tooOldMembers() {
		m.runsTooOld = false
	}
	for _, subs := range f.subscribers {
		for _, s := range subs {
			ctx.Watch(s.to)
		}
	}
	f.applyServerLimit(now)
	f.open()
	f.becomeReady(ctx, now)
	f.ticked = now
	f.arm(now)
}

// configure takes the settings of a reload in, and again after a restart.
func (f *fleet) configure(now time.Time) {
	c := f.configured
	if c == nil {
		return
	}
	f.cfg.Join, f.cfg.Size, f.cfg.Isolated = c.Join, c.Size, c.Isolated
	f.cfg.ServerLimit = c.ServerLimit
	f.cfg.HasUnmonitoredHosts = c.HasUnmonitoredHosts
	setKeys(f.keys, c.Keys)
	f.rounds.hurry(now)
}

// setKeys makes the ring hold these keys, the first one first. A text that is no key is left out: Check has reported it.
func setKeys(ring *memberlist.Keyring, keys [][]byte) {
	for _, k := range keys {
		_ = ring.AddKey(slices.Clone(k))
	}
	if len(keys) > 0 {
		_ = ring.UseKey(keys[0])
	}
	for _, k := range slices.Clone(ring.GetKeys()) { // RemoveKey shifts the ring's own slice
		if !slices.ContainsFunc(keys, func(l []byte) bool { return slices.Equal(k, l) }) {
			_ = ring.RemoveKey(k)
		}
	}
}

// arm sets the timer for what is to be done next. There is at least one tick per second, however often it is set anew.
func (f *fleet) arm(now time.Time) {
	next := f.ticked.Add(time.Second)
	join := f.rounds.next
	if f.joining { // joinedRound comes first
		join = time.Time{}
	}
	for _, t := range []time.Time{f.openAgain, join, f.readyAt(), f.firstDeadline(), f.earlyCancelDeadline(), f.backlog.readAt} {
		if !t.IsZero() && t.Before(next) {
			next = t
		}
	}
	if f.timer != nil {
		f.timer.Stop()
	}
	f.tickGeneration++
	t, send := &tick{f.tickGeneration}, f.send
	f.timer = guard.AfterFunc(ownerOf(send), max(next.Sub(now), time.Millisecond), func() { send(t) })
}

func (f *durable) readyAt() time.Time {
	if f.ready {
		return time.Time{}
	}
	return f.endOfJoinWait()
}

func (f *fleet) tick(ctx actor.Context, now time.Time, msg *tick) {
	if msg.generation != f.tickGeneration || f.closing {
		return
	}
	f.ticked = now
	if !f.openAgain.IsZero() && !now.Before(f.openAgain) {
		f.openAgain = time.Time{}
		f.open()
	}
	f.releaseBacklog(ctx, now)
	f.joinAgain(now)
	f.becomeReady(ctx, now)
	f.expireRequests(now)
	f.retryEarlyCancels(now)
	f.store.locked(func(t *evidence.Table) { t.Expire(now) })
	f.roster.expire(now)
	f.announceLivenessLockState() // A reload may have changed the shards.
	f.maintainRoster(now)
	f.requestLivenessLockScans(ctx, now)
	f.sendMembersToShards(ctx)
	for _, m := range f.roster.others() {
		f.requestSettingsIfDifferent(m)
	}
	f.extendRolloutGrace(now)
	for _, problem := range f.roster.twins(now) {
		f.journal.note(zerolog.ErrorLevel, problem, "")
	}
	f.arm(now)
}
