// Package barrier is the actor at which fresh reads wait until a standby has caught up with the primary. There is one for all event loops and
// shards, so that all reads share its questions. It executes what the machines of package catchup decide, one for each shard.
// Under synchronous replication the standbys' answers wait here too (confirm.go).
//
// Its connections live on its loop: on goroutines a question would cost more than the reads that it serves. They are opened for the first
// read, and closed a minute after the last.
package barrier

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/shard"
	"fencepost/actors/strategy"
	"fencepost/internal/eventloop"
	"fencepost/internal/guard"
	"fencepost/internal/reads"
	"fencepost/internal/seldom"
)

const (
	// keep is how long connections outlast the last read. DROP DATABASE waits five seconds for one that is Borrowed.
	keep, keepBorrowed = time.Minute, 2 * time.Second
	// lookEvery is how often a shard's view and the connections are looked at without another cause.
	lookEvery = 250 * time.Millisecond
)

// Config is what the actor is made of.
type Config struct {
	Loop   eventloop.Loop
	Group  backend.Sockets
	Dialer backend.Dialer
	Log    zerolog.Logger
}

// Props spawn the actor. It is to be restarted when it fails; the reads that wait then go to the primary.
func Props(c Config) *actor.Props {
	var mb *eventloop.Mailbox
	return strategy.Props(func() actor.Actor { return &barrier{Config: c, mailbox: func() *eventloop.Mailbox { return mb }} },
		actor.WithDispatcher(c.Loop), actor.WithMailbox(func() actor.Mailbox {
			mb = c.Loop.NewMailbox()
			return mb
		}))
}

type barrier struct {
	Config
	mailbox func() *eventloop.Mailbox // the runtime makes it after the actor
	root    *actor.RootContext
	gates   []*gate
	// arriving is the Await or Confirm that is being handled, until it is answered. After a panic, no gate may know of it.
	arriving any
}

// Receive implements actor.Actor.
func (b *barrier) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *Await:
		b.arriving = m
		b.gate(m.Spec.Shard).await(m)
		b.arriving = nil
	case *Confirm:
		b.arriving = m
		b.gate(m.Spec.Shard).confirm(m)
		b.arriving = nil
	case *Moved:
		b.gate(m.Shard).moved(m.Host)
	case *actor.Started:
		b.root = ctx.ActorSystem().Root
	case *actor.Stopping, *actor.Restarting:
		for len(b.gates) > 0 {
			guard.Contain(b.gates[0].end)
		}
		refuse(ctx, b.arriving)
		b.arriving = nil
	case *actor.Stopped:
	default:
		b.Log.Error().Type("message_type", m).Msg("barrier: unhandled message")
	}
}

// WhileDown implements strategy.Responder.
func (b *barrier) WhileDown(ctx actor.Context) (keep bool) {
	refuse(ctx, ctx.Message())
	return false
}

// refuse sends a read to the primary.
func refuse(ctx actor.Context, request any) {
	switch m := request.(type) {
	case *Await:
		m.Answer(ctx, catchup.Clearance{}, reads.NoPosition)
	case *Confirm:
		ctx.Send(m.From, &Confirmed{Of: m, Why: reads.NoPosition})
	}
}

func (b *barrier) noteAnswered(request any) {
	if b.arriving == request {
		b.arriving = nil
	}
}

// gate finds or makes that of a shard.
func (b *barrier) gate(sh *shard.Shard) *gate {
	for _, g := range b.gates {
		if g.shard == sh {
			return g
		}
	}
	g := &gate{barrier: b, shard: sh, used: b.Loop.Now()}
	g.timer = eventloop.Timer{Fire: g.tick, Mailbox: b.mailbox()}
	b.gates = append(b.gates, g)
	g.arm(g.used)
	return g
}

// gate is the barrier of one shard.
type gate struct {
	*barrier
	shard   *shard.Shard
	spec    *Spec       // of the last read
	view    *shard.View // as the machine knows it
	machine catchup.Machine
	links   []*link
	used    time.Time

	confirmations confirmations

	timer  eventloop.Timer
	alarm  time.Time // of the timer
	failed []string  // hosts of which the machine is yet to hear that
	line   seldom.Line
}

func (g *gate) await(m *Await) {
	if g.spec != nil && g.spec.Stamp != m.Spec.Stamp {
		for _, l := range g.links {
			l.fail(nil)
		}
	}
	g.spec, g.used = m.Spec, g.Loop.Now()
	m.Owner, m.Wait = m, m.Spec.Wait
	g.step(&catchup.Event{Kind: catchup.Arrived, Waiter: &m.Waiter})
}

// Against is why no standby can be proved fresh under a view; 0 if one may.
func Against(v *shard.View) reads.Reason {
	switch {
	case v.Static || len(v.Standbys) == 0 || v.Late:
		return reads.NoStandby
	case v.Elected == "" || slices.Contains(v.Closing, v.Elected):
		return reads.NoPrimary
	case v.NoTimelines:
		return reads.NoPosition
	case v.Contested:
		return reads.Timeline
	}
	return 0
}

// look tells the machine of the shard's present view.
func (g *gate) look(now time.Time) {
	v := g.shard.View()
	if v == g.view {
		return
	}
	g.view = v
	seen := catchup.View{Epoch: v.Epoch, Primary: v.Elected, Timeline: v.Floor, SystemID: v.SystemID, Standbys: v.Standbys, Against: Against(v)}
	if slices.Contains(v.Closing, v.Elected) { // its shutdown waits for our connection
		seen.Primary = ""
	}
	g.confirmBy(now, seen.Primary, v.Epoch)
	g.run(now, &catchup.Event{Kind: catchup.Viewed, View: seen})
}

// step is the one way into the machine. An answer is weighed under the view that its question was asked in: a later one voids it before a
// lane would.
func (g *gate) step(ev *catchup.Event) {
	now := time.Now() // the loop's time may be from before a connection was opened, or a doubt rose
	answers := ev.Kind == catchup.Positioned || ev.Kind == catchup.Replayed
	if !answers {
		g.look(now)
	}
	g.run(now, ev)
	g.arm(now)
}

func (g *gate) run(now time.Time, ev *catchup.Event) {
	g.report(now)
	g.execute(now, g.machine.Step(now, ev))
	g.report(now)
}

func (g *gate) report(now time.Time) {
	for len(g.failed) > 0 {
		host := g.failed[0]
		g.failed = slices.Delete(g.failed, 0, 1)
		g.execute(now, g.machine.Step(now, &catchup.Event{Kind: catchup.Failed, Host: host}))
	}
}

func (g *gate) execute(now time.Time, effects []catchup.Effect) {
	for _, e := range effects {
		switch e.Kind {
		case catchup.Release:
			m := e.Waiter.Owner.(*Await)
			if e.Why == 0 {
				e.Why = g.avoidFutileReads(now, &m.Clearance)
			}
			g.noteAnswered(m)
			m.Answer(g.root, m.Clearance, e.Why)
		case catchup.AskPrimary, catchup.AskStandby:
			g.link(e.Host).ask(now, e.Kind == catchup.AskPrimary)
		case catchup.Drop:
			g.link(e.Host).close()
		case catchup.Forked:
			g.shard.ReportFork(g.view, e.Host, g.machine.Fork(e.Host), now)
		case catchup.Bug:
			g.Log.Error().Str("shard", g.shard.Name).Str("host", e.Host).Msg("internal error: the barrier was told of an answer to no question")
		}
	}
}

func (g *gate) link(host string) *link { return g.findLink(host, false) }

// findLink finds or makes one of the two links to a host.
func (g *gate) findLink(host string, confirms bool) *link {
	for _, l := range g.links {
		if l.host == host && l.confirms == confirms {
			return l
		}
	}
	l := &link{gate: g, host: host, confirms: confirms}
	g.links = append(g.links, l)
	return l
}

// arm moves the timer only forward, so that steady reads seldom touch it.
func (g *gate) arm(now time.Time) {
	due := now.Add(lookEvery)
	for _, at := range [...]time.Time{g.machine.Due(), g.confirmations.machine.Due()} {
		if !at.IsZero() && at.Before(due) {
			due = at
		}
	}
	if !g.timer.Armed() || due.Before(g.alarm) {
		g.alarm = due
		g.Loop.SetTimer(&g.timer, due.Sub(g.Loop.Now()))
	}
}

func (g *gate) tick() {
	now := g.Loop.Now()
	if !g.confirmations.machine.IsIdle() {
		g.used = now
	}
	idle := now.Sub(g.used)
	if g.spec == nil || idle > g.spec.Wait && (idle >= keep || idle >= keepBorrowed && slices.ContainsFunc(g.links, func(l *link) bool { return l.borrowed })) {
		g.end()
		return
	}
	g.links = slices.DeleteFunc(g.links, func(l *link) bool { return l.spent(now) })
	g.tickConfirmations()
	g.step(&catchup.Event{Kind: catchup.Tick})
}

// moved gives up the connection to a standby's former server.
func (g *gate) moved(host string) {
	if l := g.link(host); l.conn != nil && time.Since(l.dialled) >= redial {
		l.fail(nil)
		g.step(&catchup.Event{Kind: catchup.Tick})
	}
}

// end sends those who wait to the primary, and closes the connections.
func (g *gate) end() {
	g.gates = slices.DeleteFunc(g.gates, func(o *gate) bool { return o == g })
	g.Loop.StopTimer(&g.timer)
	now := time.Now()
	g.confirmBy(now, "", 0)
	g.execute(now, g.machine.Step(now, &catchup.Event{Kind: catchup.Viewed}))
	for _, l := range g.links {
		l.close()
	}
}
