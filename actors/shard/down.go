package shard

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/shard/health"
	"fencepost/cluster"
	"fencepost/internal/role"
)

const whyDown = "the tracking of the shard has had several internal errors, and is being restarted"

// WhileDown implements strategy.Responder.
func (a *decider) WhileDown(ctx actor.Context) (keep bool) {
	a.ctx = ctx
	switch m := ctx.Message().(type) {
	case *actor.Restarting:
		a.withdrawPrimary(time.Now())
	case *DescribeShard:
		v := a.cfg.Shard.View()
		m.Reply <- Row{Name: a.cfg.Shard.Name, View: *v, State: v.State, StateReason: v.StateWhy, StateSince: v.Since, Counts: a.mem.history.counts}
	case *Waiting, *cluster.PeerObserved: // They are repeated.
	case *Learn: // So is this, and the next instance waits for it.
		a.mem.toldAt = time.Now()
	default:
		return true
	}
	return false
}

// withdrawPrimary stops all writes, because nobody watches the hosts during the pause. Doubt would not be enough, since a deposed
// primary passes a fence. The pause counts as a standstill, so the next instance checks every host before it elects one.
func (a *decider) withdrawPrimary(now time.Time) {
	ttl := a.mem.settings.Election.TTL
	a.cfg.Shard.beats(now.Add(-ttl-time.Millisecond), ttl)
	v := *a.cfg.Shard.Current()
	if v.State != health.Unhealthy {
		v.Since = now
	}
	v.State, v.StateWhy = health.Unhealthy, whyDown
	v.Explanation = role.Facts{{Why: whyDown}}
	a.cfg.Shard.Publish(&v)
	a.cfg.Shard.reach.Store(&Reach{LostPrimary: true})
	a.notifyLanes(nil)
}
