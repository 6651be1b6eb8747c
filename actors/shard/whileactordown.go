package shard

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/shard/health"
	"fencepost/cluster"
	"fencepost/internal/role"
)

const actorRestartingReason = "the tracking of the shard has had several internal errors, and is being restarted"

// ReceiveWhileDown implements supervision.DowntimeResponder.
func (a *decider) ReceiveWhileDown(ctx actor.Context) (keep bool) {
	a.ctx = ctx
	switch m := ctx.Message().(type) {
	case *actor.Restarting:
		a.withdrawPrimary(time.Now())
	case *DescribeShard:
		v := a.cfg.Shard.View()
		m.Reply <- Row{Name: a.cfg.Shard.Name, View: *v, State: v.State, StateReason: v.StateWhy, StateSince: v.Since, Counts: a.mem.history.counts}
	case *Waiting, *cluster.PeerObserved: // Their senders repeat these messages.
	case *Learn: // This message is repeated too. toldAt makes the next instance of the actor wait for the repetition.
		a.mem.toldAt = time.Now()
	default:
		return true
	}
	return false
}

// withdrawPrimary stops the writes, because nothing monitors the hosts while the actor waits for its restart. Raising the doubt would not
// be enough, since a deposed primary passes a fence. The wait is treated as if the whole process had stood still, so the next instance of
// the actor checks every host before it elects one. An elected host with the role any is exempt, and keeps its writes.
func (a *decider) withdrawPrimary(now time.Time) {
	ttl := a.mem.settings.Election.TTL
	a.cfg.Shard.beats(now.Add(-ttl-time.Millisecond), ttl)
	v := *a.cfg.Shard.Current()
	if v.State != health.Unhealthy {
		v.Since = now
	}
	v.State = health.Unhealthy
	v.StateWhy = actorRestartingReason
	v.Explanation = role.Facts{{Why: actorRestartingReason}}
	a.cfg.Shard.Publish(&v)
	a.cfg.Shard.reach.Store(&Reachability{LostPrimary: true})
	a.notifyLanes(nil)
}
