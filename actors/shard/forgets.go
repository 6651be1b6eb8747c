package shard

import (
	"encoding/binary"
	"math"
	"time"

	"fencepost/actors/shard/known"
	"fencepost/cluster"
	"fencepost/cluster/evidence"
)

// The fleet loses a FORGET when its members restart together. A member that has missed it would then keep itself and every newcomer
// from writing. So each member repeats the last one of its record when it starts.

const (
	// maxForgetAge is the highest age that the gossip can carry.
	maxForgetAge = math.MaxUint32 * time.Millisecond
	// forgetDateSpread is by how much members may differ in the date of one order.
	forgetDateSpread = 2 * time.Second
)

func (a *decider) repeatForget(now time.Time) {
	r := a.mem.record
	// An order that cannot be dated would count as a later one. The age is negative if the clock was set back.
	if age := now.Sub(r.ForgetAt); age < 0 || age > maxForgetAge {
		return
	}
	order := evidence.ForgetOrdered{Generation: r.Generation, At: known.Past(now, r.ForgetAt)}
	// The record has no ID of the order. One that begins with zeros loses to the random original, and of two such the later one wins.
	binary.BigEndian.PutUint64(order.Order[8:], uint64(r.ForgetAt.Unix()))
	a.ctx.Send(a.cfg.Fleet, &cluster.ForgetOrdered{Shard: a.cfg.Shard.Name, ForgetOrdered: order})
}

// hearForget obeys an order of another member, unless that only repeats one which this member has obeyed.
func (a *decider) hearForget(now time.Time, order evidence.ForgetOrdered) {
	r := a.mem.record
	isRepetition := binary.BigEndian.Uint64(order.Order[:]) == 0
	wasObeyed := order.Generation <= r.Generation && order.At.Before(r.ForgetAt.Add(forgetDateSpread))
	if !isRepetition || !wasObeyed {
		a.judge(now, order)
	}
}
