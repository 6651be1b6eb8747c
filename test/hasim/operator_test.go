package hasim

import (
	"bytes"
	"context"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/admin"
	adminask "fencepost/actors/admin/ask"
	"fencepost/actors/admin/orders"
	"fencepost/actors/frontend/console"
	"fencepost/actors/shard"
	"fencepost/actors/shard/shardstate"
	"fencepost/cluster"
	"fencepost/internal/config"
	"fencepost/internal/eventloop"
)

// desk is what a process's console asks of the process.
type desk struct {
	admin.ProcessControl // what SWITCHOVER does not need
	p                    *process
}

func (d desk) Config() *config.Config {
	return &config.Config{Fencepost: config.Fencepost{StatsPeriod: time.Hour}}
}
func (d desk) Loops() []eventloop.Loop { return d.p.group.Loops() }
func (d desk) Lanes() []*actor.PID     { return d.p.lanes }
func (d desk) Sessions() []*actor.PID  { return d.p.sessions }
func (d desk) Shards() []adminask.ShardRef {
	return []adminask.ShardRef{{Name: d.p.shard.Name, PID: d.p.shardPID}}
}
func (d desk) Fleet() *actor.PID          { return d.p.fleet }
func (d desk) System() *actor.ActorSystem { return d.p.system }

func (desk) ContactPeerProcesses(context.Context, string, *shardstate.WebhookNotice) []orders.PeerProcess {
	return nil
}
func (desk) ExchangeShardRecords(context.Context) []orders.PeerProcess { return nil }

func (desk) RunOnPeerProcesses(context.Context, time.Duration, string, []string) []cluster.Answer {
	return nil
}

func (desk) FleetOrders() *cluster.SharedOrders { return &cluster.SharedOrders{} }

// switchoverByConsole gives SWITCHOVER at this process, and does what it says: when writes are paused at every member, and not
// before, another server takes over.
func (w *process) switchoverByConsole() {
	if w.dead.Load() {
		return
	}
	w.trace("event", "SWITCHOVER")
	w.pausing.Store(true)
	w.mark(&w.noReloadUntil, 5*time.Second)
	generation, over := w.generation, time.Now().Add(4400*time.Millisecond) // from then on it may give up
	operator := w.system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
		m, ok := ctx.Message().(*console.Answer)
		switch {
		case !ok:
		case m.HasMore:
			if _, rest, ok := bytes.Cut(m.Bytes, []byte("are paused at every member: switch over from ")); ok {
				from, _, _ := strings.Cut(string(rest), " ")
				w.trace("event", "writes are paused at every member, it says")
				w.promise(w.at(from), over)
				w.later(0, func() {
					if generation == w.generation { // the cluster is not whole yet
						w.in(time.Second, w.world.switchover)
					}
				})
			}
		default:
			w.trace("event", "SWITCHOVER is over: %q", m.Bytes)
			w.promise(nil, time.Time{})
			ctx.Stop(ctx.Self())
		}
	}))
	w.system.Root.Send(w.admin, &console.Command{Req: 1, From: operator, Text: "SWITCHOVER " + w.shard.Name + " 5", User: "ops", IsAdmin: true})
}

// promise notes until when nobody writes on a server, as the console of this process has said.
func (w *process) promise(p *server, until time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.paused = until; p != nil {
		w.promiser = w
		w.promised, w.promisedStart = written{on: p, timeline: p.id.Timeline}, p.id.Started
	}
}

// Messages of an operation that all members are to carry out.
type (
	asked struct {
		by *gossip
		op *cluster.Operation // its ID is the asker's
	}
	answered struct {
		id     uint64
		answer cluster.Answer
	}
	expired struct{ id uint64 }
)

// request is an operation that was asked of all.
type request struct {
	*cluster.Operate
	missing []*gossip
	answers []cluster.Answer
}

// operate has those members carry something out that this one believes to be alive.
func (g *gossip) operate(ctx actor.Context, now time.Time, m *cluster.Operate) {
	if m.Verb == shard.LostCommitsVerb {
		return // No election depends on it, and its messages would change the histories of the recorded seeds.
	}
	g.number++
	r := &request{Operate: m, missing: []*gossip{g}}
	for _, f := range g.friends {
		if !f.gone {
			r.missing = append(r.missing, f.gossip)
		}
	}
	g.requests[g.number] = r
	op := &cluster.Operation{ID: g.number, Verb: m.Verb, Args: m.Args, From: g.p.name, Deadline: now.Add(m.Timeout)}
	for _, f := range r.missing[1:] {
		g.tell(f.p, &asked{g, op})
	}
	ctx.Send(ctx.Self(), &asked{g, op})
	root, self, id := ctx.ActorSystem().Root, ctx.Self(), g.number
	time.AfterFunc(m.Timeout, func() { root.Send(self, &expired{id}) })
}

// operation takes the messages of operations.
func (g *gossip) operation(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *asked:
		g.number++
		g.askers[g.number] = m
		op := *m.op
		op.ID, op.Reply = g.number, ctx.Self()
		ctx.Send(g.p.admin, &op)
	case *cluster.OperationDone:
		if m.Paused {
			g.paused = time.Now().Add(cluster.PauseLease)
		}
		m0 := g.askers[m.ID]
		a := &answered{m0.op.ID, cluster.Answer{Member: g.p.name, Boot: g.boot, Err: m.Err, Rows: m.Rows}}
		if m0.by == g {
			ctx.Send(ctx.Self(), a)
		} else {
			g.tell(m0.by.p, a)
		}
	case *answered:
		if r := g.requests[m.id]; r != nil {
			r.answers = append(r.answers, m.answer)
			if len(r.answers) == len(r.missing) {
				delete(g.requests, m.id)
				r.Reply <- cluster.OperationResult{Answers: r.answers}
			}
		}
	case *expired:
		if r := g.requests[m.id]; r != nil {
			delete(g.requests, m.id)
			r.Reply <- cluster.OperationResult{Answers: append(r.answers, cluster.Answer{Member: "somebody", Err: "no answer"})}
		}
	}
}

// describe says who is there, as this member knows it.
func (g *gossip) describe() *cluster.Description {
	d := &cluster.Description{Size: g.p.plan.members, Members: []cluster.MemberRow{{Member: g.p.name, Self: true, State: cluster.Alive, Boot: g.boot.String()}}}
	isAlive := map[string]bool{g.p.name: true} // by the name of each member that it has met
	for _, f := range g.friends {
		isAlive[f.p.name] = isAlive[f.p.name] || !f.gone
	}
	for _, f := range g.friends {
		row := cluster.MemberRow{Member: f.p.name, State: cluster.Alive, Boot: f.boot.String()}
		switch {
		case !f.gone:
		case isAlive[f.p.name] || g.p.off(noRoll): // A later run has its address.
			row.State = cluster.Left
		default:
			row.State = cluster.Dead
		}
		d.Members = append(d.Members, row)
	}
	if !g.p.off(noRoll) {
		d.Unknown = max(0, d.Size-len(isAlive))
	}
	return d
}

// friend is another run of a process that this one has heard.
type friend struct {
	*gossip
	heard time.Time
	gone  bool
}

// meet notes that another member was heard.
func (g *gossip) meet(now time.Time, by *gossip) {
	for _, f := range g.friends {
		if f.gossip == by {
			if f.gone {
				g.table.Joined(by.boot)
			}
			f.heard, f.gone = now, false
			return
		}
	}
	g.table.Joined(by.boot)
	g.friends = append(g.friends, &friend{gossip: by, heard: now})
}

// miss notes who has been silent for long.
func (g *gossip) miss(now time.Time) {
	for _, f := range g.friends {
		if !f.gone && now.Sub(f.heard) > 5*time.Second {
			f.gone = true
			g.table.Left(now, f.boot)
		}
	}
}
