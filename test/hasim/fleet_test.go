package hasim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster"
	"fencepost/cluster/evidence"
)

// gossip plays the fleet's actor: what members tell each other, how that is merged, kept and judged is the product's; the way
// between them is the history's. Memberlist, whose goroutines follow no seed, has simulations of its own in package cluster.
type gossip struct {
	p       *process
	rand    *rand.Rand
	boot    evidence.Boot
	shard   evidence.Shard
	table   *evidence.Table
	seq     uint64
	to      *actor.PID // the shard's actor
	alone   bool       // it knows of nobody whom it could hear
	ready   bool
	joined  bool
	paused  time.Time // until when a switchover pauses its writes
	awaits  time.Time // until when it waits because it started during one
	friends []*friend
	visited map[*process]time.Time // when everything was told last

	number   uint64 // of the last operation, asked for or carried out
	requests map[uint64]*request
	askers   map[uint64]*asked
}

// Messages between members, and the timer's.
type (
	told struct {
		by      *gossip
		records []evidence.Record
		all     bool // it is a push/pull
		ready   bool
		paused  bool
	}
	gossipTick struct{}
)

// joinWait is fleet_join_wait.
const joinWait = 2 * time.Second

func newGossip(p *process) *gossip {
	g := &gossip{p: p, rand: rand.New(rand.NewPCG(p.seed, 1<<41+uint64(p.births))), table: evidence.NewTable(evidence.Limits{}),
		requests: map[uint64]*request{}, askers: map[uint64]*asked{}, visited: map[*process]time.Time{}, alone: p.off(noWaiting)}
	g.boot[0], g.boot[1] = byte(p.births), byte(1+p.place)
	g.table.Joined(g.boot)
	g.follow(p.shard.Name)
	return g
}

// follow makes it gossip about the shard of that name.
func (g *gossip) follow(name string) {
	g.shard = evidence.ShardOf(name)
	if !g.p.off(noMemory) {
		g.table.Keep(g.shard)
	}
}

// Receive implements actor.Actor. Like the real fleet, it files a record under the name in the message, because a new shard publishes its
// floor before it subscribes.
func (g *gossip) Receive(ctx actor.Context) {
	now := time.Now()
	switch m := ctx.Message().(type) {
	case *actor.Started, gossipTick:
		g.tick(ctx, now)
	case *cluster.Subscribe:
		g.to = m.To
		g.follow(m.Shard)
		g.generation(now, m.Shard, m.Generation)
		for _, r := range m.Claims {
			if !g.p.off(noMemory) {
				g.spread(now, r)
			}
		}
		for _, r := range g.table.Of(g.shard) {
			g.deliver(ctx, r)
		}
		if g.ready {
			ctx.Send(g.to, &cluster.Ready{Joined: g.joined})
		}
	case *cluster.Publish:
		if r, ok := evidence.NewObserved(evidence.ShardOf(m.Shard), g.boot, g.seq+1, m.Observation, m.Seat); ok {
			r.Idle = m.Idle
			r.Opinion = m.Opinion
			g.seq++
			g.spread(now, r)
		}
	case *cluster.PublishFloorClaim:
		if r, ok := evidence.NewClaimed(evidence.ShardOf(m.Shard), g.boot, g.seq+1, m.Host, m.Floor, m.At); ok {
			r.Started = m.Started
			g.seq++
			g.generation(now, m.Shard, m.Floor.Generation)
			g.spread(now, r)
		}
	case *cluster.ForgetOrdered:
		if r, ok := evidence.NewOrdered(evidence.ShardOf(m.Shard), m.ForgetOrdered.Generation, m.ForgetOrdered.Order, m.ForgetOrdered.At); ok {
			g.spread(now, r)
		}
	case *told:
		g.hear(ctx, now, m)
	case *cluster.Describe:
		m.Reply <- g.describe()
	case *cluster.Operate:
		g.operate(ctx, now, m)
	default:
		g.operation(ctx)
	}
}

func (g *gossip) generation(now time.Time, shardName string, generation uint64) {
	if r, ok := evidence.NewGeneration(evidence.ShardOf(shardName), generation); ok {
		g.spread(now, r)
	}
}

// spread merges what this member says and tells the others what is new.
func (g *gossip) spread(now time.Time, r evidence.Record) {
	if g.table.Merge(now, r) == evidence.News {
		for _, q := range g.p.others() {
			g.tell(q, &told{by: g, records: []evidence.Record{r}})
		}
	}
}

// tell sends a message to another member; it gets lost if they do not hear each other.
func (g *gossip) tell(q *process, m any) {
	time.AfterFunc(1+time.Duration(g.rand.Int64N(int64(5*time.Millisecond))), func() {
		if q.hears(g.p) {
			q.system.Root.Send(q.fleet, m)
		}
	})
}

// tick visits members that were not heard for a while, or just came, and sees who is gone.
func (g *gossip) tick(ctx actor.Context, now time.Time) {
	for _, q := range g.p.others() {
		if now.Sub(g.visited[q]) > 2*time.Second || g.visited[q].Before(g.p.together(q)) {
			g.visited[q] = now
			g.tell(q, &told{by: g, records: g.table.All(), all: true, ready: g.ready, paused: now.Before(g.paused)})
		}
	}
	g.miss(now)
	g.table.Expire(now)
	g.becomeReady(ctx, now)
	root, self := ctx.ActorSystem().Root, ctx.Self()
	time.AfterFunc(250*time.Millisecond+time.Duration(g.rand.IntN(1000)), func() {
		if !g.p.over.Load() && !g.p.dead.Load() {
			root.Send(self, gossipTick{})
		}
	})
}

func (g *gossip) becomeReady(ctx actor.Context, now time.Time) {
	if g.ready || now.Before(g.awaits) || !g.joined && !g.alone && now.Before(g.p.born.Add(joinWait)) {
		return
	}
	if g.ready = true; g.to != nil {
		ctx.Send(g.to, &cluster.Ready{Joined: g.joined})
	}
}

// hear merges what another member says, and passes on what is new.
func (g *gossip) hear(ctx actor.Context, now time.Time, m *told) {
	g.meet(now, m.by)
	for _, r := range m.records {
		before := g.table.GenerationOf(g.shard)
		if r.Observer == g.boot || g.table.Merge(now, r) != evidence.News {
			continue
		}
		if r.Kind == evidence.Claimed && r.Floor.Generation > before {
			later, _ := evidence.NewGeneration(r.Shard, r.Floor.Generation)
			g.deliver(ctx, later)
		}
		g.deliver(ctx, r)
	}
	if m.paused && g.awaits.IsZero() {
		g.awaits = now.Add(cluster.PauseLease)
	}
	if m.all {
		g.joined = g.joined || m.ready
		g.p.joined.Store(g.joined)
		if !slices.Contains(g.p.others(), m.by.p) {
			return
		}
		g.becomeReady(ctx, now)
	}
}

// deliver gives the shard what another member said.
func (g *gossip) deliver(ctx actor.Context, r evidence.Record) {
	if g.to == nil || r.Observer == g.boot || r.Shard != g.shard {
		return
	}
	switch r.Kind {
	case evidence.Generation:
		ctx.Send(g.to, &cluster.Generation{Shard: g.p.shard.Name, Generation: r.Floor.Generation})
	case evidence.Ordered:
		ctx.Send(g.to, &cluster.ForgetOrdered{Shard: g.p.shard.Name, ForgetOrdered: evidence.ForgetOrdered{Generation: r.Floor.Generation, Order: r.Order, At: r.At}})
	case evidence.Claimed:
		ctx.Send(g.to, &cluster.PeerFloorClaim{Shard: g.p.shard.Name, FloorClaim: evidence.FloorClaim{Record: r, Member: string(rune('a' + r.Observer[1] - 1))}})
	default:
		ctx.Send(g.to, &cluster.PeerObserved{Shard: g.p.shard.Name, PeerObserved: evidence.PeerObserved{Record: r, Member: string(rune('a' + r.Observer[1] - 1))}})
	}
}

// others are the members beside this one.
func (w *process) others() (list []*process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, q := range w.members {
		if q != w && !q.dead.Load() {
			list = append(list, q)
		}
	}
	return list
}

// hears reports whether a message of another member arrives.
func (w *process) hears(q *process) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.island == q.island && !w.dead.Load() && !q.dead.Load()
}

// together is since when two members hear each other, or do not.
func (w *process) together(q *process) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.meeting(q)
}

// meeting is together with world.mu held.
func (w *process) meeting(q *process) time.Time {
	since := w.born
	for _, t := range []time.Time{q.born, w.landed, q.landed, w.thawed, q.thawed} {
		since = later(since, t)
	}
	return since
}

// land moves a member to an island.
func (w *process) land(island int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.island, w.landed = island, time.Now()
	w.world.trace("event", "member %sis on island %d", w.name, island)
}
