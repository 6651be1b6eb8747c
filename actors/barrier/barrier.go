// Package barrier is the actor at which fresh reads wait until a standby has caught up with the primary. A fresh read must see every commit
// that was acknowledged before it arrived. One barrier serves all event loops and shards, so that all reads share its queries for WAL
// positions. It carries out the decisions of a catchup.Machine for each shard. Under synchronous replication the standbys' answers wait
// here too (confirmstandbyanswers.go).
//
// The barrier's connections run on its event loop, because on goroutines a position query would cost more than the reads that it serves.
// They are opened for the first read, and closed a minute after the last read, or sooner if one of them is to a database that clients use.
package barrier

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/shard"
	"fencepost/internal/eventloop"
	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
	"fencepost/internal/reads"
	"fencepost/internal/supervision"
)

const (
	// idleConnTimeout is how long the connections stay open after the last read. clientDBIdleConnTimeout applies instead if a connection is
	// to a database that clients use, because DROP DATABASE waits only five seconds for it to close.
	idleConnTimeout, clientDBIdleConnTimeout = time.Minute, 2 * time.Second
	// viewCheckInterval is how often a shard's view and connections are checked when no other event causes a check.
	viewCheckInterval = 250 * time.Millisecond
)

// Config holds the dependencies of the barrier actor.
type Config struct {
	Loop   eventloop.Loop
	Group  backend.Sockets
	Dialer backend.Dialer
	Log    zerolog.Logger
}

// Props returns the props of the barrier actor. Its parent must restart it when it fails. The waiting reads then go to the primary.
func Props(c Config) *actor.Props {
	var mb *eventloop.Mailbox
	return supervision.PropsWithBackoff(func() actor.Actor { return &barrier{Config: c, mailbox: func() *eventloop.Mailbox { return mb }} },
		actor.WithDispatcher(c.Loop), actor.WithMailbox(func() actor.Mailbox {
			mb = c.Loop.NewMailbox()
			return mb
		}))
}

type barrier struct {
	Config
	mailbox func() *eventloop.Mailbox // a function, because the runtime creates the mailbox after the actor
	root    *actor.RootContext
	shards  []*shardBarrier
	// currentRequest is the AwaitEligibleStandbys or ConfirmStandbyAnswer that is being handled, until it is answered. It is kept here because, after a
	// panic, it may not have reached any shardBarrier that would answer it.
	currentRequest any
}

// Receive implements actor.Actor.
func (b *barrier) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *AwaitEligibleStandbys:
		b.currentRequest = m
		b.forShard(m.Spec.Shard).onAwaitStandby(m)
		b.currentRequest = nil
	case *ConfirmStandbyAnswer:
		b.currentRequest = m
		b.forShard(m.Spec.Shard).onConfirmAnswer(m)
		b.currentRequest = nil
	case *StandbyIdentityChanged:
		b.forShard(m.Shard).onStandbyReplaced(m.Host)
	case *actor.Started:
		b.root = ctx.ActorSystem().Root
	case *actor.Stopping, *actor.Restarting:
		for len(b.shards) > 0 {
			guard.LogPanicAndContinue(b.shards[0].shutDown)
		}
		fallBackToPrimary(ctx, b.currentRequest)
		b.currentRequest = nil
	case *actor.Stopped:
	default:
		b.Log.Error().Type("message_type", m).Msg("barrier: unhandled message")
	}
}

// ReceiveWhileDown implements supervision.DowntimeResponder.
func (b *barrier) ReceiveWhileDown(ctx actor.Context) (keep bool) {
	fallBackToPrimary(ctx, ctx.Message())
	return false
}

// fallBackToPrimary answers an AwaitEligibleStandbys or ConfirmStandbyAnswer with a reason that sends the read to the primary. It ignores other messages.
func fallBackToPrimary(ctx actor.Context, request any) {
	switch m := request.(type) {
	case *AwaitEligibleStandbys:
		m.Reply(ctx, catchup.EligibleStandbys{}, reads.NoWALPosition)
	case *ConfirmStandbyAnswer:
		ctx.Send(m.From, &ConfirmResult{Request: m, FailureReason: reads.NoWALPosition})
	}
}

func (b *barrier) noteAnswered(request any) {
	if b.currentRequest == request {
		b.currentRequest = nil
	}
}

// forShard returns the shardBarrier of a shard, and creates it if necessary.
func (b *barrier) forShard(sh *shard.Shard) *shardBarrier {
	for _, g := range b.shards {
		if g.shard == sh {
			return g
		}
	}
	g := &shardBarrier{barrier: b, shard: sh, lastUsed: b.Loop.Now()}
	g.timer = eventloop.Timer{Fire: g.tick, Mailbox: b.mailbox()}
	b.shards = append(b.shards, g)
	g.armTimer(g.lastUsed)
	return g
}

// shardBarrier is the barrier of one shard.
type shardBarrier struct {
	*barrier
	shard    *shard.Shard
	spec     *RouteWaitAndLoginConfig // from the latest read
	view     *shard.View              // the last view that the machine was given
	machine  catchup.Machine
	conns    []*hostConn
	lastUsed time.Time

	confirmations confirmationState

	timer       eventloop.Timer
	timerDue    time.Time // when the timer fires
	failedHosts []string  // hosts whose failure has not been reported to the machine yet
	logLimiter  loglimit.Limiter
}

func (g *shardBarrier) onAwaitStandby(m *AwaitEligibleStandbys) {
	if g.spec != nil && g.spec.TLSStamp != m.Spec.TLSStamp {
		for _, l := range g.conns {
			l.fail(nil)
		}
	}
	g.spec = m.Spec
	g.lastUsed = g.Loop.Now()
	m.Owner = m
	m.MaxWait = m.Spec.MaxWait
	g.step(&catchup.Event{Kind: catchup.ReadArrived, Waiter: &m.ReadWaiter})
}

// WhyNoFreshStandby returns the reason why no standby can be proved to have caught up under a view, or 0 if such a proof is possible.
func WhyNoFreshStandby(v *shard.View) reads.ServedByPrimaryReason {
	switch {
	case v.Static || len(v.Standbys) == 0 || v.Late:
		return reads.NoStandby
	case v.Elected == "" || slices.Contains(v.Closing, v.Elected):
		return reads.NoPrimary
	case v.NoTimelines:
		return reads.NoWALPosition
	case v.Contested:
		return reads.NoStandbyOnTimeline
	}
	return 0
}

// syncView passes the shard's current view, if it has changed, to the catchup machine and to the machine that serves ConfirmStandbyAnswer.
func (g *shardBarrier) syncView(now time.Time) {
	v := g.shard.View()
	if v == g.view {
		return
	}
	g.view = v
	seen := catchup.View{Epoch: v.Epoch, Primary: v.Elected, Timeline: v.Floor, SystemID: v.SystemID, Standbys: v.Standbys, WhyNoStandby: WhyNoFreshStandby(v)}
	if slices.Contains(v.Closing, v.Elected) { // the primary's shutdown waits for our connection
		seen.Primary = ""
	}
	g.setConfirmingPrimary(now, seen.Primary, v.Epoch)
	g.stepMachine(now, &catchup.Event{Kind: catchup.ViewChanged, View: seen})
}

// step passes an event to the catchup machine. It first calls syncView to bring the shard's view up to date, unless the event is a server's
// answer to a query for its WAL position. Such an answer is judged under the view in which its query was sent, because a later view would
// void the answer before a lane would.
func (g *shardBarrier) step(ev *catchup.Event) {
	now := time.Now() // The loop's cached time may be from before a connection was opened or a doubt was raised.
	answers := ev.Kind == catchup.PrimaryAnswered || ev.Kind == catchup.StandbyAnswered
	if !answers {
		g.syncView(now)
	}
	g.stepMachine(now, ev)
	g.armTimer(now)
}

func (g *shardBarrier) stepMachine(now time.Time, ev *catchup.Event) {
	g.reportFailedHosts(now)
	g.execute(now, g.machine.Step(now, ev))
	g.reportFailedHosts(now)
}

func (g *shardBarrier) reportFailedHosts(now time.Time) {
	for len(g.failedHosts) > 0 {
		host := g.failedHosts[0]
		g.failedHosts = slices.Delete(g.failedHosts, 0, 1)
		g.execute(now, g.machine.Step(now, &catchup.Event{Kind: catchup.ConnFailed, Host: host}))
	}
}

func (g *shardBarrier) execute(now time.Time, effects []catchup.Effect) {
	for _, e := range effects {
		switch e.Kind {
		case catchup.ReleaseRead:
			m := e.Waiter.Owner.(*AwaitEligibleStandbys)
			if e.FallbackReason == 0 {
				e.FallbackReason = g.dropUnconfirmableStandbys(now, &m.Eligible)
			}
			g.noteAnswered(m)
			m.Reply(g.root, m.Eligible, e.FallbackReason)
		case catchup.AskPrimary, catchup.AskStandby:
			g.positionConn(e.Host).query(now, e.Kind == catchup.AskPrimary)
		case catchup.CloseConn:
			g.positionConn(e.Host).close()
		case catchup.StandbyDiverged:
			g.shard.ReportWALFork(g.view, e.Host, g.machine.Divergence(e.Host), now)
		case catchup.UnexpectedAnswer:
			g.Log.Error().Str("shard", g.shard.Name).Str("host", e.Host).Msg("internal error: the barrier was told of an answer to no question")
		}
	}
}

func (g *shardBarrier) positionConn(host string) *hostConn { return g.findConn(host, false) }

// findConn returns one of the two hostConns of a host, and creates it if necessary. If the parameter confirms is set, that is the
// connection that checks whether the commits which a standby's answer can reflect are visible on the primary. Otherwise it is the
// connection that queries WAL positions.
func (g *shardBarrier) findConn(host string, confirms bool) *hostConn {
	for _, l := range g.conns {
		if l.host == host && l.isForConfirmation == confirms {
			return l
		}
	}
	l := &hostConn{owner: g, host: host, isForConfirmation: confirms}
	g.conns = append(g.conns, l)
	return l
}

// armTimer arms the timer for the next tick. An armed timer is only ever moved to an earlier time, so that a steady stream of reads seldom
// touches it.
func (g *shardBarrier) armTimer(now time.Time) {
	due := now.Add(viewCheckInterval)
	for _, at := range [...]time.Time{g.machine.NextTick(), g.confirmations.machine.NextTick()} {
		if !at.IsZero() && at.Before(due) {
			due = at
		}
	}
	if !g.timer.Armed() || due.Before(g.timerDue) {
		g.timerDue = due
		g.Loop.SetTimer(&g.timer, due.Sub(g.Loop.Now()))
	}
}

func (g *shardBarrier) tick() {
	now := g.Loop.Now()
	if !g.confirmations.machine.HoldsNoAnswers() {
		g.lastUsed = now
	}
	idle := now.Sub(g.lastUsed)
	if g.spec == nil || idle > g.spec.MaxWait && (idle >= idleConnTimeout || idle >= clientDBIdleConnTimeout && slices.ContainsFunc(g.conns, func(l *hostConn) bool { return l.usesClientDatabase })) {
		g.shutDown()
		return
	}
	g.conns = slices.DeleteFunc(g.conns, func(l *hostConn) bool { return l.expireIfUnused(now) })
	g.tickConfirmations()
	g.step(&catchup.Event{Kind: catchup.Tick})
}

// onStandbyReplaced handles the news that another server now stands behind a standby's host. It closes the connection that queries the
// former server's WAL position, unless that connection is younger than minRedialInterval.
func (g *shardBarrier) onStandbyReplaced(host string) {
	if l := g.positionConn(host); l.conn != nil && time.Since(l.dialledAt) >= minRedialInterval {
		l.fail(nil)
		g.step(&catchup.Event{Kind: catchup.Tick})
	}
}

// shutDown sends all waiting reads to the primary, closes the connections, and removes g from the barrier.
func (g *shardBarrier) shutDown() {
	g.shards = slices.DeleteFunc(g.shards, func(o *shardBarrier) bool { return o == g })
	g.Loop.StopTimer(&g.timer)
	now := time.Now()
	g.setConfirmingPrimary(now, "", 0)
	g.execute(now, g.machine.Step(now, &catchup.Event{Kind: catchup.ViewChanged}))
	for _, l := range g.conns {
		l.close()
	}
}
