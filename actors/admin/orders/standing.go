package orders

import (
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/cluster"
	"fencepost/cluster/standing"
)

// This file makes the process follow its book of standing orders. Each member writes an order into the book when it carries the order
// out, so it makes no difference which version has given the command.

// obey is called when the book or the set of shards may have changed. It does not block.
func (o *Orders) obey() {
	o.mu.Lock()
	defer o.mu.Unlock()
	areCurrent := o.standing.AreCurrent() // It is read first, so that the wait does not end before the orders are obeyed.
	o.obeyPauses()
	o.obeySwitchovers()
	o.awaitOrders(areCurrent)
}

func (o *Orders) binding(kind standing.Kind) (orders []standing.Order) {
	o.standing.Use(func(b *standing.Book) { orders = b.Binding(time.Now(), kind) })
	return orders
}

// fleetPausesOf returns the IDs of the orders that pause a database here.
func (o *Orders) fleetPausesOf(database string) (ids []string) {
	for _, order := range o.binding(standing.Pause) {
		if order.Target == database {
			ids = append(ids, order.ID)
		}
	}
	return ids
}

// obeyPauses begins and ends the pauses of the fleet, and returns the lanes' replies to the ends. A pause that was given to this
// process alone stays. o.mu is held.
func (o *Orders) obeyPauses() (replies []chan int) {
	isOrdered := map[string]bool{}
	for _, order := range o.binding(standing.Pause) {
		isOrdered[order.Target] = true
		if o.paused[order.Target] == nil {
			o.pauseOf(order.Target, order.ID)
			o.control(lane.Pause, order.Target)
			o.log.Info().Str("database", order.Target).Msg("fleet: paused by an earlier PAUSE FLEET")
		}
	}
	for database, p := range o.paused {
		if p.order != "" && !p.isKilled && !isOrdered[database] {
			replies = append(replies, o.resume(database)...)
			o.log.Info().Str("database", database).Msg("fleet: the pause has ended")
		}
	}
	return replies
}

// obeySwitchovers pauses the writes of a shard that no heartbeat has reached yet, for one lease. o.mu is held.
func (o *Orders) obeySwitchovers() {
	for _, order := range o.binding(standing.Switchover) {
		ref, ok := o.shardOrHeir(order.Target)
		if ok && !ref.IsStatic && !slices.Contains(o.held, heldKey(order.ID, ref)) {
			o.held = remember(o.held, heldKey(order.ID, ref))
			o.ops.System().Root.Send(ref.PID, &shard.PauseWrites{ID: order.ID, From: order.From, For: standing.Lease})
		}
	}
}

func heldKey(order string, ref ask.ShardRef) string { return order + " " + ref.PID.Id }

// shardOrHeir finds a shard by its name, or by the one that it had before a reload. A shard that was split is not found, so its
// switchover fails instead of going on with one part.
func (o *Orders) shardOrHeir(name string) (ask.ShardRef, bool) {
	heirs := slices.DeleteFunc(o.ops.Shards(), func(r ask.ShardRef) bool { return !slices.Contains(r.FormerNames, name) })
	if len(heirs) == 1 { // The heir comes first, because both are there for a moment.
		return heirs[0], true
	}
	return ask.FindShard(o.ops, name)
}

// awaitOrders keeps a starting member's pools paused until it has heard its fleet. Shards that track a primary need no such pause,
// because they wait for the fleet themselves. o.mu is held.
func (o *Orders) awaitOrders(areCurrent bool) {
	isStatic := func(r ask.ShardRef) bool { return r.IsStatic }
	mustWait := !areCurrent && o.ops.Fleet() != nil && slices.ContainsFunc(o.ops.Shards(), isStatic)
	switch {
	case mustWait:
		o.control(lane.Pause, "")
	case o.awaitsOrders && o.paused[""] == nil:
		o.control(lane.Resume, "")
	}
	o.awaitsOrders = mustWait
}

// recordResume enters a RESUME into the book, and reports whether the command has ended a pause of the fleet. o.mu is held.
func (o *Orders) recordResume(database, order string) (hasEnded bool) {
	isForThisMember := order == "" && o.ops.Fleet() != nil
	if isForThisMember {
		o.breakOrders(o.fleetPausesOf(database)...)
		return false
	}
	// Without a fleet, any RESUME is for all processes on the port, because nobody can reach the console of a predecessor.
	o.standing.Use(func(b *standing.Book) { hasEnded = b.Resume(time.Now(), database, order) })
	return hasEnded && order != ""
}

// breakOrders ends pauses of the fleet for this member, and for those that start later. o.mu is held.
func (o *Orders) breakOrders(ids ...string) {
	for _, id := range ids {
		o.standing.Use(func(b *standing.Book) { b.Break(time.Now(), id) })
	}
	if fleet := o.ops.Fleet(); fleet != nil && len(ids) > 0 {
		o.ops.System().Root.Send(fleet, &cluster.SpreadOrders{})
	}
}

func (o *Orders) give(order standing.Order) {
	o.standing.Use(func(b *standing.Book) { b.Give(time.Now(), order) })
}

// withdraw ends an order, so that it begins nothing if it comes late. o.mu is held.
func (o *Orders) withdraw(kind standing.Kind, id string) {
	o.standing.Use(func(b *standing.Book) { b.Withdraw(time.Now(), kind, id) })
}

func (o *Orders) withdrawn(id string) (hasEnded bool) {
	o.standing.Use(func(b *standing.Book) { hasEnded = b.HasEnded(id) })
	return hasEnded
}
