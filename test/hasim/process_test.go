package hasim

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/admin"
	"fencepost/actors/backend"
	"fencepost/actors/backend/cancellease"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/channels"
	"fencepost/actors/frontend"
	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/shardstate"
	"fencepost/actors/shard/source"
	"fencepost/cluster"
	"fencepost/internal/auth"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/commitoutcome"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/role"
	"fencepost/internal/supervision"
	"fencepost/internal/wire"
	"fencepost/test/kit/actortest"
	"fencepost/test/kit/memconn"
)

// process is one Fencepost process with the part of the oracle that watches it. Several are the members of a fleet.
type process struct {
	*world
	birth    int    // 1 for the first of the history
	place    int    // among the members; who is started anew has that of the one before
	name     string // in the trace; "" if there is no fleet
	born     time.Time
	launched time.Time // unlike born, it does not move while a state file is awaited
	died     time.Time
	rand     *rand.Rand // of what happens on its loops

	// machine is the place of the first process there. The two processes of an upgrade share it, and its state file.
	machine     int
	hasLateLoad atomic.Bool
	spawnShard  func([]shard.HostSetting)

	system   *actor.ActorSystem
	group    *eventloop.Group
	shard    *shard.Shard
	laneDeps *lane.Deps
	deps     *shared.Deps
	settings atomic.Pointer[shared.Settings]
	spec     atomic.Pointer[lane.PoolSpec]
	budgets  *lane.Budgets
	root     *actor.PID
	shardPID *actor.PID
	fleet    *actor.PID // nil: there is none
	admin    *actor.PID // likewise
	lanes    []*actor.PID
	sessions []*actor.PID // by loop
	oracle   *oracle

	poison  atomic.Pointer[string] // the next log line with this in it panics
	lossyAt atomic.Int64           // when one could get lost last, in Unix nanoseconds
	lossy   atomic.Bool            // hints of the actors to each other get lost
	frozen  atomic.Bool
	dead    atomic.Bool
	joined  atomic.Bool // it has heard a member that grants writes
	kept    bool        // its state file outlives it
	buried  chan struct{}

	// Guarded by world.mu.
	island    int // members on different ones do not hear each other
	landed    time.Time
	stood     time.Duration // until thawed
	thawed    time.Time
	lessons   []lesson
	unread    []lesson          // in a state file that is late
	lateFile  shardstate.Record // a state file that was read late …
	lateAt    time.Time         // … and when
	stale     staleness
	served    written         // the last write that it has acknowledged
	first     time.Time       // when it acknowledged one first
	ended     time.Time       // when an operator ended sessions last
	obeyed    time.Time       // when a FORGET arrived last
	lockedOut time.Time       // when a host last refused its monitor, or lost a connection, and no other connection to it was left
	held      time.Time       // until when PAUSE held its pool
	panicked  time.Time       // when an actor was made to panic last
	restarted time.Time       // when its shard's actor began anew last
	complete  time.Time       // since when its list of hosts is whole; zero: it is not
	front     []*memconn.Conn // the clients' ends

	shardReplaced time.Time
	formerPrimary role.Observation // the one before the present one
}

// newProcess makes the process that is to be the member at a place.
func (w *world) newProcess(place int) *process {
	w.births++
	p := &process{world: w, birth: w.births, place: place, born: time.Now(), launched: time.Now(), complete: time.Now(), rand: rand.New(rand.NewPCG(w.seed, 1<<40+uint64(w.births))), shard: w.newShard(),
		machine: place, budgets: lane.NewBudgets(), buried: make(chan struct{}), stale: newStaleness()}
	if w.plan.members > 1 || place > 0 {
		p.name = string(rune('a'+place)) + " "
	}
	p.oracle = newOracle(p)
	return p
}

func (w *process) trace(who, format string, args ...any) { w.world.trace(w.name+who, format, args...) }

func (w *process) problem(format string, args ...any) {
	if !w.dead.Load() {
		w.world.problem(w.name+format, args...)
	}
}

// stateFile is where it keeps what is to outlive it; "": nowhere.
func (w *process) stateFile() string {
	if !w.plan.files {
		return ""
	}
	return filepath.Join(w.dir, fmt.Sprintf("%d.json", w.machine))
}

// settingsWith are those of its shard with a list of hosts.
func (w *process) settingsWith(hosts []shard.HostSetting) shard.Settings {
	s := w.plan.settings(hosts)
	s.StateFile = w.stateFile()
	return s
}

// turns is how many groups of loops take turns, the world's and those of all processes there have been: a step of each has
// instants of its own, so that none runs beside another.
const turns = 64

// turn waits for the next instant of a group, and until everything else has come to rest.
func turn(group int) {
	pass(time.Duration(1 + (group-1-int(time.Now().UnixNano()%turns)+2*turns)%turns))
	synctest.Wait()
}

// kill ends it as SIGKILL does: it does nothing more, and its connections are reset.
func (w *process) kill() {
	w.trace("event", "killed")
	w.dead.Store(true)
	w.died = time.Now()
	w.oracle.mu.Lock()
	w.oracle.stopping = true
	w.oracle.mu.Unlock()
	w.blind(w.servers, false)
	for _, s := range append(w.servers, w.foreign) {
		s.link.breakThose(func(c *serverEnd) bool { return c.from == w })
	}
	w.mu.Lock()
	w.lastPrimaries = append(w.lastPrimaries, lastPrimary{w.shard.View().Elected, w.died})
	front := w.front
	if w.promiser == w { // its operator hears that it is gone, and the others let writes go on
		w.paused = time.Time{}
	}
	w.mu.Unlock()
	for _, c := range front {
		c.Break(errReset)
	}
	w.group.Loop(0).Post(func() { <-w.buried })
}

// leastLease is how long the pause of a SWITCHOVER outlasts its member: the lease, less the time since the last heartbeat.
const leastLease = cluster.PauseLease - 500*time.Millisecond

// freeze has it stand still for a time.
func (w *process) freeze(d time.Duration) {
	w.trace("event", "frozen for %v", d)
	w.frozen.Store(true)
	w.mark(&w.noReloadUntil, d)
	w.mu.Lock()
	if lapse := time.Now().Add(leastLease); w.promiser == w && d > leastLease && lapse.Before(w.paused) { // the members take it for lost
		w.paused = lapse
	}
	w.mu.Unlock()
	w.blind(w.servers, true)
	w.group.Loop(0).Post(func() {
		pass(d)
		if w.dead.Load() {
			return
		}
		w.mu.Lock()
		w.thawed, w.stood = time.Now(), d
		w.mu.Unlock()
		w.frozen.Store(false)
		w.trace("event", "thawed")
		w.blind(w.servers, false)
	})
}

// blind stalls the way from it to some servers, or no longer.
func (w *process) blind(servers []*server, on bool) {
	for _, s := range servers {
		s.link.set(func(l *link) {
			if delete(l.cut, w); on && !w.dead.Load() {
				l.cut[w] = true
			}
		})
	}
}

// builtIn are the actors that every system has.
var builtIn = actortest.Names(actortest.NewSystem())

// start spawns the tree.
func (w *process) start() {
	catalogs := catalogcache.NewRegistry(10*time.Second, zerolog.Nop())
	log := zerolog.New(simLog{w}).Level(zerolog.InfoLevel)
	seed := w.rand.Uint64()
	var err error
	w.group, err = eventloop.NewGroup(eventloop.Options{Kind: eventloop.Portable, Seed: &seed, Loops: w.plan.loops + 1, Rest: w.rest, Panicked: w.caught, Escalated: w.caught})
	if err != nil {
		panic(err)
	}
	w.system = actortest.NewSystem()
	w.system.Root.WithSenderMiddleware(w.watchRoot)
	w.system.EventStream.Subscribe(func(e any) {
		if d, ok := e.(*actor.DeadLetterEvent); ok {
			w.oracle.deadLetter(d)
		}
	})
	ids, clients, cancels := &atomic.Uint64{}, &atomic.Int64{}, &atomic.Int64{}
	next := func() uint64 { return ids.Add(1) }
	w.laneDeps = &lane.Deps{Loops: w.plan.loops, Budgets: w.budgets, Log: log, NextID: next, ShardOf: w.shardOf,
		Backend: &backend.Deps{Group: w.group, Dialer: dialer{w}, Commits: &backend.ServerCancelCoordinator{Dialer: dialer{w}}, Names: serversession.DefaultTrackedParams, Log: log, Cancels: cancels,
			CancelLimit: func() time.Duration { return time.Second }, CancelVanished: func() bool { return true },
			Leases: func() backend.CancelLeases { return &cancellease.Machine{} }}}
	w.deps = &shared.Deps{Settings: &w.settings, TrackedParams: serversession.DefaultTrackedParams, ClientCount: clients, Draining: &atomic.Bool{}, NextID: next, Version: "simulated", Log: log}
	w.deps.Failovers = new(shared.FailoverLog)
	w.deps.DecideCommitOutcome = commitoutcome.Decide
	if w.judge != nil {
		w.deps.DecideCommitOutcome = w.judge
	}
	w.spec.Store(w.plan.spec(w.shard))
	w.settings.Store(&shared.Settings{
		MaxClients: 1000, Access: auth.NewClientPolicy(auth.Trust, nil, nil, nil),
		Route: func(database, user string) (*shared.Route, *pgerr.Error) {
			return w.diverted(&shared.Route{CatalogWatch: catalogs.GetOrCreate("main", database), Pool: lane.PoolKey{Database: database, ServerUser: user}, Spec: w.spec.Load(), Mode: w.plan.mode, TimeLimits: w.plan.limits, Failover: w.policy()}), nil
		},
		HasTimeLimits: w.plan.limits != shared.TimeLimits{},
	})
	w.deps.PeerID.Store(1)
	w.root, err = actortest.Tree(w.system, supervision.PerChildStrategy(func(child *actor.PID) actor.SupervisorStrategy {
		if child.Equal(w.shardPID) {
			return supervision.RestartStrategy(log)
		}
		return supervision.ResumeStrategy(log)
	}), func(spawn actortest.Spawn) { w.grow(spawn, log) })
	if err != nil {
		panic(err)
	}
}

// shardOf is nil for a shard that a reload has replaced.
func (w *process) shardOf(name string) *actor.PID {
	if name != w.shard.Name {
		return nil
	}
	return w.shardPID
}

// watchRoot shows the oracle what is sent outside of the dispatcher's envelopes: all that lanes, backends and sessions send.
func (w *process) watchRoot(actor.SenderFunc) actor.SenderFunc {
	return func(_ actor.SenderContext, target *actor.PID, e *actor.MessageEnvelope) {
		w.oracle.sent(target, e.Message)
		p, _ := w.system.ProcessRegistry.Get(target)
		if e.Sender == nil && e.Header == nil {
			p.SendUserMessage(target, e.Message)
		} else {
			p.SendUserMessage(target, e)
		}
	}
}

// rest comes before each step.
func (w *process) rest() {
	turn(w.birth)
	w.oracle.between()
}

func (w *process) caught(reason any, stack []byte) {
	if !actortest.Injected(reason) {
		w.problem("panic: %v\n%s", reason, stack)
	}
}

// grow makes the root's children, as the supervisor does.
func (w *process) grow(spawn actortest.Spawn, log zerolog.Logger) {
	on := func(l eventloop.Loop) []actor.PropsOption {
		return []actor.PropsOption{actor.WithDispatcher(l), actor.WithMailbox(func() actor.Mailbox { return l.NewMailbox() })}
	}
	loops := w.group.Loops()
	control := loops[w.plan.loops]
	w.deps.CancelRegistry = spawn("cancel", actor.PropsFromProducer(func() actor.Actor { return &cancelkey.Registry{Log: log, State: cancelkey.NewRegistryState()} }, on(loops[0])...))
	for i, l := range loops[:w.plan.loops] {
		w.lanes = append(w.lanes, spawn(fmt.Sprintf("lanes-%d", i), lane.LanesProps(&lane.Lanes{Deps: w.laneDeps, Loop: l}).Configure(actor.WithReceiverMiddleware(w.drops))))
	}
	w.deps.Lanes = w.lanes
	w.deps.Catalogs = spawn("catalogs", actor.PropsFromFunc(readEmptyCatalog, on(control)...))
	if w.fresh {
		w.deps.Barrier = spawn("barrier", w.barrier(loops[0], log))
	}
	if w.listeners {
		w.deps.MarkerChannel = fmt.Sprint("mark", w.birth)
		w.deps.Channels = spawn("channels", channels.Props(&channels.Channels{Lanes: w.lanes[0], Loop: loops[0], Mark: w.deps.MarkerChannel, Log: log}))
	}
	if w.plan.members > 1 {
		w.fleet = spawn("fleet", actor.PropsFromProducer(func() actor.Actor { return newGossip(w) }, on(control)...))
		w.admin = spawn("admin", actor.PropsFromProducer(func() actor.Actor { return admin.NewConsole(desk{p: w}, log, new(sync.Map)) }, on(control)...))
	}
	cfg := shard.ActorConfig{Store: disk{w}, Fleet: w.fleet, Lanes: func() []*actor.PID { return w.lanes }, Observer: "sim", Log: log,
		Dial: w.dial, Resolver: w.world, Monitor: func(c monitor.Config) *actor.Props {
			c.Unanswered = cmp.Or(c.Unanswered, w.plan.silence)
			return monitor.Props(c).Configure(append(on(control), actor.WithReceiverMiddleware(w.drops))...)
		}}
	cfg.Source = func(source.Config) *actor.Props { return actor.PropsFromFunc(func(actor.Context) {}, on(control)...) } // the manager speaks for it
	w.spawnShard = func(hosts []shard.HostSetting) {
		cfg.Shard = w.shard
		cfg.Settings = w.settingsWith(hosts)
		w.awaitFile()
		w.shardPID = spawn("shard-"+w.shard.Name, shard.ActorProps(cfg).Configure(append(on(control), actor.WithReceiverMiddleware(w.oracle.watchShard))...))
	}
	w.spawnShard(w.plan.full)
	for i, l := range loops[:w.plan.loops] {
		w.sessions = append(w.sessions, spawn(fmt.Sprintf("sessions-%d", i), frontend.SessionsProps(&frontend.Sessions{Deps: w.deps, Loop: l})))
	}
}

// drops loses messages that only make things faster: a view is seen by whoever looks, and monitors probe by themselves.
func (w *process) drops(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(c actor.ReceiverContext, e *actor.MessageEnvelope) {
		if w.lossy.Load() {
			w.lossyAt.Store(time.Now().UnixNano())
			switch m := e.Message.(type) {
			case *monitor.ProbeNow:
				return
			case *shard.ViewPublished:
				if m.Recount == nil {
					return
				}
			}
		}
		next(c, e)
	}
}

// admit hands a new connection to the sessions of a loop, as a listener does.
func (w *process) admit(loop int, s wire.Startup) (*memconn.Conn, error) {
	theirs, ours := memconn.Pipe(1 << 14)
	sock, err := w.group.Socket(ours)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	w.front = append(w.front, theirs)
	w.mu.Unlock()
	w.system.Root.Send(w.sessions[loop], &shared.AcceptedClient{Socket: sock, Startup: s, AcceptedAt: time.Now(), LoginTimeout: 20 * time.Second})
	return theirs, nil
}

// simLog is where all logs go.
type simLog struct{ w *process }

func (l simLog) Write(p []byte) (int, error) { return l.WriteLevel(zerolog.NoLevel, p) }

// A line at level error is a problem: a person is needed.
func (l simLog) WriteLevel(level zerolog.Level, p []byte) (int, error) {
	w := l.w
	if bytes.Contains(p, []byte("hasim.crash")) && bytes.Contains(p, []byte("unhandled message")) {
		w.mark(&w.panicked, 0)
		panic(actortest.ErrInjected)
	}
	w.oracle.logged(p)
	if text := w.poison.Load(); text != nil && bytes.Contains(p, []byte(*text)) && w.poison.CompareAndSwap(text, nil) {
		w.trace("event", "the actor that logs %q panics", *text)
		w.mark(&w.panicked, 0)
		panic(actortest.ErrInjected)
	}
	w.trace("log", "%s", strings.ReplaceAll(strings.TrimSpace(string(p)), w.dir, ""))
	isInjected := bytes.Contains(p, []byte(actortest.ErrInjected.Error())) || w.reportsDiskFault(p)
	if level >= zerolog.ErrorLevel && !isInjected {
		w.problem("logged as an error: %s", bytes.TrimSpace(p))
	}
	return len(p), nil
}

// stop ends the tree as the supervisor does, and looks what is left.
func (w *process) stop() {
	close(w.buried)
	if !w.dead.Load() {
		w.step(w.settled)
		w.counted()
	}
	w.oracle.mu.Lock()
	w.oracle.stopping = true
	w.oracle.mu.Unlock()
	for _, p := range w.sessions {
		w.stopActor(p)
	}
	w.stopActor(w.deps.CancelRegistry)
	if w.fresh {
		w.stopActor(w.deps.Barrier)
	}
	if w.listeners {
		w.stopActor(w.deps.Channels)
	}
	w.step(func() { // the lanes are being told of losses when they end
		for _, s := range w.servers {
			s.link.breakThose(func(c *serverEnd) bool { return c.from == w })
		}
		w.later(w.rand.IntN(8), func() {
			for _, p := range w.lanes {
				w.system.Root.Stop(p)
			}
		})
	})
	w.await(3*time.Second, func() bool {
		_, doubted := w.shard.InDoubt()
		return !doubted && !slices.ContainsFunc(w.lanes, func(p *actor.PID) bool { _, ok := w.system.ProcessRegistry.GetLocal(p.Id); return ok })
	})
	if since, doubted := w.shard.InDoubt(); doubted {
		w.problem("in doubt since %v with the lanes gone", since.Sub(epoch))
	}
	w.stopActor(w.root)
	pass(3 * time.Second)
	if names := actortest.Names(w.system); !slices.Equal(names, builtIn) {
		w.problem("actors are left: %v", names)
	}
	key := lane.PoolKey{Database: "db", ServerUser: "u"}
	for _, s := range w.servers {
		if pool, db := w.budgets.PoolUsed(key.On(s.addr)), w.budgets.DatabaseUsed(key.Database); pool != 0 || db != 0 {
			w.problem("%s: %d permits of the pool and %d of the database are never given back", s, pool, db)
		}
	}
	w.group.Stop()
	w.system.Shutdown()
}

func (w *process) stopActor(p *actor.PID) {
	if err := w.system.Root.StopFuture(p).Wait(); err != nil {
		w.problem("stop %s: %v", p.Id, err)
	}
}

// counted looks whether the shard knows how many connections there are.
func (w *process) counted() {
	want, row := 0, w.describe()
	w.step(func() {
		w.oracle.mu.Lock()
		defer w.oracle.mu.Unlock()
		for b := range w.oracle.open {
			if b.Resting() && b.Host() == w.shard.View().Elected {
				want++
			}
		}
	})
	if slices.ContainsFunc(row.Hosts, func(h shard.HostRow) bool { return h.Elected && h.Monitor != monitor.Connecting }) {
		want++ // the monitor's, unless that is just giving up a borrowed login
	}
	if row.View.Elected != "" && row.Connections != want {
		w.problem("the shard counts %d connections to %s: there are %d", row.Connections, row.View.Elected, want)
	}
}

// settled looks at what is left when all clients have gone. A step.
func (w *process) settled() {
	o := w.oracle
	o.mu.Lock()
	defer o.mu.Unlock()
	for id := range o.asks {
		w.problem("checkout %d of %s was never answered", id.req, id.from)
	}
	for b, h := range o.leases {
		w.problem("backend %d on %s is still leased to %s", b.ID(), h.host, h.from)
	}
	if since, doubted := w.shard.InDoubt(); doubted {
		w.problem("in doubt since %v with everything at rest", since.Sub(epoch))
		return
	}
	w.shard.RaiseDoubt(time.Now())
	if _, doubted := w.shard.InDoubt(); !doubted {
		w.problem("more doubts were settled than raised")
	}
	w.shard.ClearDoubt()
}

// policy is the failover settings of a history. In one of three the operator is wrong about a function, and the READ ONLY block must hold.
func (w *world) policy() replay.FailoverPolicy {
	p := replay.FailoverPolicy{Enabled: w.seed%7 != 0, Sessions: w.seed%2 == 0, Transactions: w.seed%5 < 2, MaxReconnect: w.plan.reconnect, MaxBytes: 16 << 10}
	p.ResolvesCommits = w.resolves
	if w.seed%3 == 0 {
		p.Functions = []string{"public.write"}
	}
	return p
}
