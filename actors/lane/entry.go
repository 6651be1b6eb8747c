package lane

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/lane/logincheck"
	"fencepost/actors/lane/pool"
	"fencepost/actors/lane/priority"
	"fencepost/actors/shard"
	"fencepost/internal/auth"
	"fencepost/internal/cacheline"
	"fencepost/internal/eventloop"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
	"fencepost/internal/supervision"
)

// entry is a lane's record of a backend. It is the Owner of the backend and of the pool machine's slot. Its state follows its
// connection:
//
//	dialling --Opened--> fresh --Checkin--> used --Lost--> lost
//	    |                  +------Lost-----> wasted
//	    +--DialFailed, Lost--> failed
//	any --Terminated--> ended (its actor failed; a Lost that is still on its way changes nothing any more)
//
// Who has it is its lease, which ends before the connection or with it.
type entry struct {
	hp     *hostPool
	shard  *shard.Shard // it was opened for
	slot   *pool.Slot   // the machine's record
	b      *backend.Backend
	pid    *actor.PID
	state  entryState
	lease  lease
	fence  *fence         // under way
	proof  *backend.Proof // see known
	proven provenUnder    // see isStillProven
	clean  backend.Clean  // sent when the machine has it cleaned, as its last holder wanted it

	run       *priority.TransactionRun // its present use, while the pool is congested
	lentUntil monotime.Time            // until when it serves quick clients first

	resolvedMeanwhile []*Resolved // changes in DNS during its login, when its address was not known yet

	login logincheck.Login // with the credentials of that time, which a reload may have replaced since

	dialled time.Time // when its login began
	counted time.Time // when the shard was told of it
	arrived bool      // from another loop, and no checkout has had its turn since
	served  bool      // a client has had it for more than its login
	outside bool      // it is in hostPool.outside, and the machine has forgotten its slot

	wantedKeepalives bool // what hostPool.wantsKeepalives said when its login began
}

// entryState is what has become of the connection of an entry, as far as the shard was told.
type entryState uint8

const (
	dialling entryState = iota // the shard does not know of it
	fresh                      // the shard was told of it; no client has had it to the end
	used                       // a client has had it and given it back
	failed                     // it ended before it was open, and the shard was told
	wasted                     // it ended fresh, and the shard was told
	lost                       // it ended used, and the shard was told
	ended                      // its actor failed: out of the books
)

// open reports whether the shard counts the connection.
func (s entryState) open() bool { return s == fresh || s == used }

// closed is the state after the end of a connection was reported.
func (s entryState) closed() entryState {
	switch s {
	case dialling:
		return failed
	case fresh:
		return wasted
	case used:
		return lost
	}
	return s
}

// lease is who has a backend.
type lease struct {
	to      *actor.PID // nil: no holder
	kind    leaseKind
	standby bool          // the holder wants nothing but a standby, and was not told that it has one no longer
	waited  time.Duration // by the holder, in the queue; 0 once it has given up
	msg     Granted       // the message of the present grant: one for all of a backend's
	// isOptional is that of the Checkout.
	isOptional bool
	// freshFrom is the primary that has placed the last read with a Clearance. It is empty if that read may lag.
	freshFrom string
}

// leaseKind follows the server, not the holder's target: a primary takes the writes of whoever has a connection to it.
type leaseKind uint8

const (
	reading    leaseKind = iota // its host has not been elected during the lease
	writes                      // its host is elected, or was
	superseded                  // the holder was told to end it at once
)

// held reports whether there is a holder that was not told to end its lease at once.
func (e *entry) held() bool { return e.lease.to != nil && e.lease.kind != superseded }

// writing reports whether a holder may write and does not know that it must not.
func (e *entry) writing() bool { return e.lease.to != nil && e.lease.kind == writes }

// State is the pool machine's, and Cleaning for a connection outside the pool.
func (e *entry) State() pool.State {
	if e.outside {
		return pool.Cleaning
	}
	return e.slot.State()
}

// known is what the server said of itself last on this connection, also if that is no proof any more: a client may void
// a proof by a SET of its own, and the timeline that a connection writes to stays the same.
func (e *entry) known() *backend.Proof {
	if p := e.b.Proof(); p != nil {
		e.proof = p
	}
	return e.proof
}

// owner is the entry of a backend, also of the lane that failed before this one; nil if its slot is gone.
func owner(b *backend.Backend) *entry {
	if e, _ := b.Owner().(*entry); e != nil && e.slot.Owner == e {
		return e
	}
	return nil
}

// entryOf is the entry of a backend; nil if its slot is gone, or of the lane that failed before this one: late
// messages about those change nothing here.
func (l *Lane) entryOf(b *backend.Backend) *entry {
	if e := owner(b); e != nil && e.hp.lane == l {
		return e
	}
	return nil
}

// loginTarget says where and as whom the pool logs in. It asks for no query after the login.
func (hp *hostPool) loginTarget() backend.Target {
	l := hp.lane
	return backend.Target{Host: hp.host, Database: l.spec.DBName, User: l.key.ServerUser, Source: l.spec.Source, Timeout: l.spec.Dial, Tune: l.spec.Tune,
		TLS: l.spec.TLS, Name: l.spec.Shard.NameOf(hp.host), Hosts: l.spec.Hosts, Params: l.spec.Params, Refusals: &l.spec.Shard.Refusals}
}

func (e *entry) target() backend.Target {
	hp, l := e.hp, e.hp.lane
	target := hp.loginTarget()
	target.Connect, target.Catalog, target.SamplesFunctions = l.spec.Connect, l.spec.Catalog, l.spec.SamplesFunctions
	target.IsGuarded = l.spec.IsGuarded
	target.ClientSettings = l.key.LoginSettings
	target.Need, target.PresentSource = hp.loginPurpose(), e.currentPasswordSource()
	if e.wantedKeepalives {
		target.Keepalives = &l.keepalives
	}
	if !l.view.Static {
		target.Identify, target.Lost, target.Doubt = !l.key.Physical(), l.unsettled.lossRaiser(e), l.unsettled.hintRaiser(e)
		target.StoodStill = func(writes bool) bool { return e.shard.Current().Holds(writes) }
		target.Synchronous = func() bool { return e.shard.Synchronous.Load() }
		target.Use = e.reportUseToShard
		if l.key.Replication == nil { // replication commands are not SQL, and their answers may have no end
			target.HostState = e.hostState
		}
	}
	return target
}

// hostState is what the shard knows of the backend's host while that is not elected.
func (e *entry) hostState() backend.UnelectedHostState {
	view := e.shard.View()
	switch {
	case view.Reader == e.hp.host:
		return backend.ReadOnlyPrimary
	case slices.Contains(view.Promoted, e.hp.host):
		return backend.SeenPromoted
	}
	return backend.SeenAsStandby
}

// dial spawns a backend, which logs in to the host.
func (hp *hostPool) dial(s *pool.Slot) {
	l := hp.lane
	e := cacheline.NewPadded(entry{hp: hp, shard: l.spec.Shard, slot: s, login: hp.poolLogin(), dialled: l.loop.Now(), wantedKeepalives: hp.wantsKeepalives()})
	id := l.deps.NextID()
	l.stats.Dials++
	hp.reportLogins()
	s.Owner, s.ID = e, id
	pid, err := l.spawner.SpawnNamed(l.ctx, fmt.Sprintf("b%d", id), func(mb *eventloop.Mailbox) actor.Actor {
		e.b = backend.New(id, l.deps.Backend, l.loop, mb, l.self, e, e.target())
		e.lease.msg.Backend = e.b
		return supervision.WithPanicHandling(e.b)
	})
	if err != nil {
		l.deps.Log.Error().Err(err).Str("pool", l.name()).Msg("cannot start the actor of a server connection")
		hp.step(pool.DialFailed{Slot: s})
		return
	}
	e.pid = pid
}

// opened has a backend that is logged in: the shard counts it, logins that wait can be answered, and the machine grants it.
func (e *entry) opened() {
	l, hp := e.hp.lane, e.hp
	connected := &shard.Connected{Host: hp.host, Backend: e.b.ID(), At: l.loop.Now()}
	if p := e.b.Proof(); p != nil {
		if !p.IsMaskedByClient() {
			connected.Observation = new(p.Observation(role.Host(hp.host), role.Fence))
		}
		if e.shard == l.spec.Shard {
			e.shard.Lend(l.key.ServerUser, l.spec.DBName, l.spec.Source)
		}
	}
	e.known()
	e.counted = connected.At
	e.state = fresh // nothing between this and the report may fail: stop relies on it
	l.reportTo(e.shard, connected)
	hp.refusal, hp.rejected = nil, false
	e.noteLoginAccepted()
	hp.seat.NoteLoginSucceeded(time.Since(e.dialled)) // A busy loop's clock may not have moved since.
	if l.shares {
		hp.sibling.of.logins.Add(1)
	}
	if err := e.b.Login().Warning; err != nil {
		e.log(l.deps.Log.Warn()).Err(err).Msg("server connection opened after a failure")
	}
	if l.spec.LogOpens {
		_, local := e.b.Addrs()
		e.log(l.deps.Log.Info()).Stringer("from", local).Msg("server connection opened")
	}
	if l.view.Static && hp != l.write { // the host of a static shard was replaced meanwhile
		hp.step(pool.Opened{Slot: e.slot})
		hp.step(pool.Reconnect{})
		return
	}
	switch w := makeStartupParams(e.b, l.view.SystemID); {
	case e.shard != l.spec.Shard: // what that server reports is of no use any more
	case e.slot.Retiring() && l.params.doubted.Load(): // it may have begun before the change
	case hp == l.write:
		l.params.primary.Store(w)
	default:
		l.params.standby.Store(w)
	}
	if !e.slot.Retiring() {
		l.params.doubted.Store(false)
	}
	l.logins.answerAll()
	if slices.ContainsFunc(e.resolvedMeanwhile, e.hasLostAddress) {
		hp.step(pool.Retire{Slot: e.slot})
	}
	hp.step(pool.Opened{Slot: e.slot})
	hp.reportLogins()
	if hp.asked {
		hp.shed()
	}
}

// lost has a connection that is gone, of which the shard was told before (reportLost).
func (l *Lane) lost(m *backend.Lost) {
	if !m.Expected {
		l.stats.Losses++
		l.deps.Log.Info().Str("pool", l.name()).Uint64("backend", m.Backend.ID()).Str("host", m.Backend.Host()).Str("code", m.Code).AnErr("cause", m.Err).Msg("server connection lost")
	}
	e := l.entryOf(m.Backend)
	if e == nil || e.state == ended {
		return
	}
	if l.spec.LogCloses {
		e.log(l.deps.Log.Info()).AnErr("reason", m.Err).Bool("expected", m.Expected).Dur("age", l.loop.Now().Sub(e.b.OpenedAt())).Msg("server connection closed")
	}
	if e.state != lost && !m.Expected { // like a failed connect: else a server that ends every session would be dialled without end
		e.hp.unfit = "its connections end before a client can use them"
		e.hp.setback()
	}
	e.gone()
	e.stopActor()
	l.retireIfUnused()
}

// gone takes a backend out of the books; the checkout that was waiting for its fence goes on waiting.
func (e *entry) gone() {
	if e.outside {
		e.hp.forgetDetached(e)
		return
	}
	l := e.hp.lane
	var co *Checkout
	if e.fence != nil {
		co = e.endFence().co
		l.stats.Fences[FenceFailed]++
	}
	e.endPriorityRun(false)
	e.hp.step(pool.Lost{Slot: e.slot})
	if co != nil {
		l.requeue(co)
	}
}

// stopActor stops the actor of a backend whose slot is gone.
func (e *entry) stopActor() {
	if e.pid != nil {
		e.slot.Owner = nil
		e.hp.lane.ctx.Stop(e.pid)
	}
}

// terminated notices a backend whose actor ended without a Lost or DialFailed: it failed.
func (l *Lane) terminated(who *actor.PID) {
	var e *entry
	for _, hp := range l.hostPools {
		hp.forEachConnection(func(x *entry) {
			if x.pid != nil && x.pid.Equal(who) {
				e = x
			}
		})
	}
	if e == nil {
		return
	}
	l.stats.Losses++
	static := e.shard.View().Static
	if !static && !l.unsettled.lossRaised(e) {
		l.unsettled.lossRaiser(e)(time.Now())
	}
	l.reportLost(&backend.Lost{Backend: e.b, Doubts: l.unsettled.lossRaised(e), Err: errBackendFailed})
	e.state = ended
	e.gone()
}

var errBackendFailed = errors.New("internal error: the handler of the connection failed")

// dialFailed has a backend that could not be opened.
func (e *entry) dialFailed(m *backend.DialFailed) {
	l, hp := e.hp.lane, e.hp
	if auth.IsPasswordWithheld(m.Cause) {
		e.onPasswordWithheld()
		return
	}
	if !m.Aborted {
		l.stats.DialFailures++
		e.log(l.deps.Log.Warn()).Str("pool", l.name()).Bool("rejected", m.Rejected).Err(m.Err).Msg("server login failed")
		if l.spec.LogCloses && m.Rejected {
			e.log(l.deps.Log.Info()).Str("reason", m.Err.Message).Msg("server connection closed")
		}
		l.reportDialFailed(e, m)
		if !e.slot.IsQuickConn() {
			hp.refusal, hp.rejected = m.Err, m.Rejected
		}
		hp.quickPool().budget.noteFailedLogin(l.now(), !e.slot.IsQuickConn() && pgerr.OutOfResources(m.Err.Code))
	}
	answer := hp.answer(m)
	if e.noteFailedLogin(m.Cause) {
		answer = pool.Crowded
	}
	hp.step(pool.DialFailed{Slot: e.slot, Answer: answer})
	if hp.machine.Refuses(l.now()) {
		if hp.missing() || l.params.doubted.Load() {
			l.params.forget()
		}
		l.logins.answerAll()
		l.logins.refuse(func(a *login) bool { return a.at == hp }, m.Err)
		l.refuseHopelessLogins()
	}
	e.stopActor()
	l.retireIfUnused()
}

// answer is what the server said to a login that failed.
func (hp *hostPool) answer(m *backend.DialFailed) pool.Answer {
	switch l := hp.lane; {
	case !m.Rejected || !shard.AboutLogin(m.Err.Code):
		return pool.NoAnswer
	case pgerr.LoginDenied(m.Err.Code):
		return pool.Denied
	case hp == l.write && !l.view.Static && !pgerr.OutOfResources(m.Err.Code): // it is ill, and another may be elected soon
		return pool.NoAnswer
	}
	return pool.Busy
}

// log names the backend in a line of the log.
func (e *entry) log(line *zerolog.Event) *zerolog.Event {
	key := e.hp.lane.key
	return line.Uint64("backend", e.b.ID()).Str("database", key.Database).Str("user", key.ServerUser).Str("host", e.b.Host())
}
