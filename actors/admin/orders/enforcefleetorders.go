package orders

import (
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/cluster"
	"fencepost/cluster/fleetorders"
)

// This file makes the process obey the fleet orders in its fleetorders.Store. Each member records an order in the store when it carries the
// order out.

// enforceFleetOrders applies the fleet orders that are in force. It is called when the orders or the set of shards may have changed. It
// does not block.
func (o *Orders) enforceFleetOrders() {
	o.mu.Lock()
	defer o.mu.Unlock()
	// The flag is read before the orders, so that the wait for the fleet does not end before the fleet's orders have been applied.
	areCurrent := o.fleetOrders.IsStartupSyncOver()
	o.enforceFleetPauses()
	o.enforceSwitchovers()
	o.pauseUntilFleetSynced(areCurrent)
}

func (o *Orders) ordersInForce(kind fleetorders.Kind) (orders []fleetorders.Order) {
	o.fleetOrders.WithLock(func(b *fleetorders.Store) { orders = b.ActiveOrders(time.Now(), kind) })
	return orders
}

// fleetPauseIDs returns the IDs of the fleet orders that pause a database in this process.
func (o *Orders) fleetPauseIDs(database string) (ids []string) {
	for _, order := range o.ordersInForce(fleetorders.Pause) {
		if order.DatabaseOrShard == database {
			ids = append(ids, order.ID)
		}
	}
	return ids
}

// enforceFleetPauses begins and ends pauses to match the fleet orders. It returns the channels on which the lanes confirm the ended pauses.
// A pause stays in force if it was given to this process alone, or if a KILL relies on it. The caller holds o.mu.
func (o *Orders) enforceFleetPauses() (replies []chan int) {
	isOrdered := map[string]bool{}
	for _, order := range o.ordersInForce(fleetorders.Pause) {
		isOrdered[order.DatabaseOrShard] = true
		if o.paused[order.DatabaseOrShard] == nil {
			o.getOrAddPause(order.DatabaseOrShard, order.ID)
			o.sendToLanes(lane.Pause, order.DatabaseOrShard)
			o.log.Info().Str("database", order.DatabaseOrShard).Msg("fleet: paused by an earlier PAUSE FLEET")
		}
	}
	for database, p := range o.paused {
		if p.fleetOrderID != "" && !p.isNeededByKill && !isOrdered[database] {
			replies = append(replies, o.endPause(database)...)
			o.log.Info().Str("database", database).Msg("fleet: the pause has ended")
		}
	}
	return replies
}

// enforceSwitchovers pauses a shard's writes for fleetorders.SwitchoverTTL if a switchover is in force but none of its heartbeats has
// reached the shard yet. The caller holds o.mu.
func (o *Orders) enforceSwitchovers() {
	for _, order := range o.ordersInForce(fleetorders.Switchover) {
		ref, ok := o.findShardByAnyName(order.DatabaseOrShard)
		if ok && !ref.IsStatic && !slices.Contains(o.appliedSwitchovers, switchoverKey(order.ID, ref)) {
			o.appliedSwitchovers = appendBounded(o.appliedSwitchovers, switchoverKey(order.ID, ref))
			o.ops.System().Root.Send(ref.PID, &shard.PauseWrites{ID: order.ID, From: order.OldPrimary, For: fleetorders.SwitchoverTTL})
		}
	}
}

func switchoverKey(order string, ref ask.ShardRef) string { return order + " " + ref.PID.Id }

// findShardByAnyName finds a shard by its current name, or by a name that it had before a reload. A shard that a reload has split into
// parts with new names is not found, so its switchover fails instead of continuing with one part.
func (o *Orders) findShardByAnyName(name string) (ask.ShardRef, bool) {
	heirs := slices.DeleteFunc(o.ops.Shards(), func(r ask.ShardRef) bool { return !slices.Contains(r.FormerNames, name) })
	if len(heirs) == 1 { // The renamed shard takes precedence, because the old and the new shard both exist for a moment.
		return heirs[0], true
	}
	return ask.FindShard(o.ops, name)
}

// pauseUntilFleetSynced keeps a starting member's pools paused until it has synchronized its orders with the fleet. areCurrent is true once
// it has. The pause is needed only if some shard is static (does not track which host is the primary), because the other shards wait for
// the fleet themselves. The caller holds o.mu.
func (o *Orders) pauseUntilFleetSynced(areCurrent bool) {
	isStatic := func(r ask.ShardRef) bool { return r.IsStatic }
	mustWait := !areCurrent && o.ops.Fleet() != nil && slices.ContainsFunc(o.ops.Shards(), isStatic)
	switch {
	case mustWait:
		o.sendToLanes(lane.Pause, "")
	case o.isPausedUntilFleetSynced && o.paused[""] == nil:
		o.sendToLanes(lane.Resume, "")
	}
	o.isPausedUntilFleetSynced = mustWait
}

// recordResume records a RESUME in the fleet orders. The parameter order is the ID of a RESUME FLEET, or "" for a plain RESUME. The result
// says whether that RESUME FLEET has ended a fleet pause. The caller holds o.mu.
func (o *Orders) recordResume(database, order string) (hasEnded bool) {
	isForThisMember := order == "" && o.ops.Fleet() != nil
	if isForThisMember {
		o.optOutOfFleetPauses(o.fleetPauseIDs(database)...)
		return false
	}
	// Without a fleet, any RESUME is for all processes on the port, because nobody can reach the console of a predecessor.
	o.fleetOrders.WithLock(func(b *fleetorders.Store) { hasEnded = b.EndPauses(time.Now(), database, order) })
	return hasEnded && order != ""
}

// optOutOfFleetPauses ends the given fleet pauses for this member, and for members that start later. The caller holds o.mu.
func (o *Orders) optOutOfFleetPauses(ids ...string) {
	for _, id := range ids {
		o.fleetOrders.WithLock(func(b *fleetorders.Store) { b.EndLocally(time.Now(), id) })
	}
	if fleet := o.ops.Fleet(); fleet != nil && len(ids) > 0 {
		o.ops.System().Root.Send(fleet, &cluster.SpreadOrders{})
	}
}

func (o *Orders) recordOrder(order fleetorders.Order) {
	o.fleetOrders.WithLock(func(b *fleetorders.Store) { b.AddOrRenew(time.Now(), order) })
}

// withdrawOrder ends a fleet order, so that the order has no effect even if it arrives later. The caller holds o.mu.
func (o *Orders) withdrawOrder(kind fleetorders.Kind, id string) {
	o.fleetOrders.WithLock(func(b *fleetorders.Store) { b.EndOrder(time.Now(), kind, id) })
}

func (o *Orders) hasOrderEnded(id string) (hasEnded bool) {
	o.fleetOrders.WithLock(func(b *fleetorders.Store) { hasEnded = b.HasEnded(id) })
	return hasEnded
}
