package shard

import (
	"encoding/binary"
	"math"
	"time"

	"fencepost/actors/shard/shardstate"
	"fencepost/cluster"
	"fencepost/cluster/evidence"
)

// The fleet loses a FORGET when its members restart together. A member that has missed that FORGET would then keep itself and every new
// member from writing. So when a member starts, it broadcasts the last FORGET in its record again.

const (
	// maxForgetAge is the highest age of a FORGET that a gossip message can encode.
	maxForgetAge = math.MaxUint32 * time.Millisecond
	// forgetTimeTolerance is by how much the times that members have recorded for the same FORGET may differ.
	forgetTimeTolerance = 2 * time.Second
)

func (a *decider) rebroadcastLastForget(now time.Time) {
	r := a.mem.record
	// A FORGET whose age cannot be encoded would count as a later one. The age is negative if the clock was set back.
	if age := now.Sub(r.ForgetAt); age < 0 || age > maxForgetAge {
		return
	}
	order := evidence.ForgetOrdered{Generation: r.Generation, At: shardstate.ToProcessClock(now, r.ForgetAt)}
	// The record does not keep the ID of the FORGET, so an ID is made up. It begins with zeros, and therefore loses to the random original.
	// Of two made-up IDs, that of the later FORGET wins.
	binary.BigEndian.PutUint64(order.Order[8:], uint64(r.ForgetAt.Unix()))
	a.ctx.Send(a.cfg.Fleet, &cluster.ForgetOrdered{Shard: a.cfg.Shard.Name, ForgetOrdered: order})
}

// handlePeerForget carries out a FORGET from another member, unless it is a rebroadcast of a FORGET that this member has already carried
// out.
func (a *decider) handlePeerForget(now time.Time, order evidence.ForgetOrdered) {
	r := a.mem.record
	isRepetition := binary.BigEndian.Uint64(order.Order[:]) == 0
	wasObeyed := order.Generation <= r.Generation && order.At.Before(r.ForgetAt.Add(forgetTimeTolerance))
	if !isRepetition || !wasObeyed {
		a.judge(now, order)
	}
}
