package orders

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/cluster/fleetorders"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
)

// pauseState is one PAUSE or KILL, from the command to its RESUME.
type pauseState struct {
	database       string
	fleetOrderID   string // ID of the order that began the pause or took it over, or ""; guarded by Orders.mu
	isNeededByKill bool   // KILL relies on it, so a PAUSE that fails does not undo it; guarded by Orders.mu
	hasEnded       atomic.Bool
}

// isInForce reports whether the pause has not ended yet. It takes no lock, because the event loops call it.
func (p *pauseState) isInForce() bool { return !p.hasEnded.Load() }

// HasOwnPause reports whether a database has a pause of its own. With "" it reports whether there is a pause of all databases.
func (o *Orders) HasOwnPause(database string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.paused[database] != nil
}

// PausedDatabases returns the databases that have a pause of their own.
func (o *Orders) PausedDatabases() (names []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for name := range o.paused {
		if name != "" {
			names = append(names, name)
		}
	}
	return names
}

// PauseRow describes a pause. Database is "" for the pause of all databases.
type PauseRow struct {
	Database  string
	IsOfFleet bool
}

// Pauses returns the pauses in force, sorted by database.
func (o *Orders) Pauses() (all []PauseRow) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, database := range slices.Sorted(maps.Keys(o.paused)) {
		isOfFleet := o.ops.Fleet() != nil && len(o.fleetPauseIDs(database)) > 0
		all = append(all, PauseRow{Database: database, IsOfFleet: isOfFleet})
	}
	return all
}

// Pause runs PAUSE for db, or for all databases if db is "". It returns when their server connections are closed, except for the WAL
// streams that WITH FORCE spares. Without a fleet, that includes the connections of the other processes on the port.
func (x *Command) Pause(db string, isForced bool) error {
	if x.isForPort() {
		return x.pausePort(db, isForced)
	}
	if err := x.checkPauseReachesPeers(); err != nil {
		if x.fleetOrderID != "" { // PAUSE FLEET takes effect everywhere or nowhere
			return pgerr.ConsoleError(err.Message).WithDetail(err.Hint)
		}
		x.notice(err.Message)
	}
	p, replies, err := x.orders.beginPause(db, x.fleetOrderID, x.fleetOrderID != "")
	if err != nil {
		return err
	}
	var pinned string
	err = x.awaitLoopReplies(replies)
	if err == nil {
		pinned, err = x.awaitPause(p, isForced)
		if errors.Is(err, ask.ErrInterrupted) {
			x.orders.undoInterruptedPause(p) // an interrupted PAUSE is undone, as in PgBouncer
		}
	}
	if err != nil && x.fleetOrderID != "" { // The fleet is paused as a whole or not at all.
		guard.WithLock(&x.orders.mu, func() {
			x.orders.optOutOfFleetPauses(x.fleetOrderID)
			x.orders.enforceFleetPauses()
		})
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return pauseTimeoutError(pinned, isForced)
	case err != nil:
		return err
	}
	return nil
}

// beginPause begins a pause. Pausing a database again is allowed, and returns its existing pause to wait for. The parameter order is the ID
// of the order to record, or "" for a pause of one member.
//
// It fails during a SUSPEND, and for a PAUSE FLEET that has already been called off. It also fails if all databases are paused. The
// exception is a PAUSE FLEET of all databases when the pause in force is the fleet's too.
func (o *Orders) beginPause(database, order string, isFleetCommand bool) (*pauseState, []chan int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := o.paused[""]
	// A PAUSE FLEET may find its pause already in force. The order may have arrived by gossip before the command, or the operator may be
	// repeating the command for a member that has resumed.
	isRepeated := all != nil && isFleetCommand && all.fleetOrderID != "" && database == ""
	if all != nil && !isRepeated || o.suspended {
		return nil, nil, pgerr.ConsoleError("already suspended/paused")
	}
	if o.hasOrderEnded(order) {
		return nil, nil, errOrderWithdrawn
	}
	if order != "" {
		o.recordOrder(fleetorders.Order{ID: order, Kind: fleetorders.Pause, DatabaseOrShard: database})
	}
	return o.getOrAddPause(database, order), o.sendToLanes(lane.Pause, database), nil
}

// getOrAddPause returns the pause of a database, and adds one if there is none. The caller holds o.mu.
func (o *Orders) getOrAddPause(database, order string) *pauseState {
	if o.paused[database] == nil {
		o.paused[database] = &pauseState{database: database, fleetOrderID: order}
	}
	return o.paused[database]
}

// pauseForKill begins the pause for a KILL, even if all databases are already paused. It fails during a SUSPEND. Only the matching RESUME
// ends this pause.
func (o *Orders) pauseForKill(database string) ([]chan int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.suspended {
		return nil, pgerr.ConsoleError("already suspended/paused")
	}
	o.getOrAddPause(database, "").isNeededByKill = true
	return o.sendToLanes(lane.Pause, database), nil
}

// undoInterruptedPause ends a pause that is still in force, unless KILL or the fleet relies on it.
func (o *Orders) undoInterruptedPause(p *pauseState) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.paused[p.database] != p || p.isNeededByKill {
		return
	}
	if ids := o.fleetPauseIDs(p.database); len(ids) > 0 {
		p.fleetOrderID = ids[0]
		return
	}
	o.endPause(p.database) // an interrupted command does not wait for the lanes' replies
}

// endPause ends a pause. The caller holds o.mu. As in PgBouncer, the pause of all databases and the pause of one database are independent,
// so the lanes keep whichever is still in force.
func (o *Orders) endPause(database string) []chan int {
	o.paused[database].hasEnded.Store(true)
	delete(o.paused, database)
	return o.sendToLanes(lane.Resume, database)
}

// Resume runs RESUME. It ends the pause of db, or the pause of all databases if db is "". Without a fleet, it does so in the other
// processes on the port too.
func (x *Command) Resume(db string) error {
	var wasPaused bool
	var replies []chan int
	guard.WithLock(&x.orders.mu, func() {
		wasPaused = x.orders.recordResume(db, x.fleetOrderID) // Gossip may have ended the pause before the command arrived.
		if x.orders.paused[db] != nil {
			wasPaused = true
			replies = x.orders.endPause(db)
		}
	})
	wasPeerPaused := x.resumePeers(db)
	if !wasPaused && !wasPeerPaused {
		if db == "" {
			return pgerr.ConsoleError("pooler is not paused/suspended")
		}
		return pgerr.ConsoleError("database " + db + " is not paused")
	}
	return x.awaitLoopReplies(replies)
}

// withdrawFleetPause ends what a PAUSE FLEET began here, and nothing else: a database that was paused before stays paused.
func (o *Orders) withdrawFleetPause(ctx context.Context, order string) error {
	x := o.NewCommand(ctx, nil, "")
	var replies []chan int
	guard.WithLock(&o.mu, func() { replies = o.endPauseOrder(order) })
	return x.awaitLoopReplies(replies)
}

// endPauseOrder withdraws an order, and ends the pause that only this order kept in force. The caller holds o.mu.
func (o *Orders) endPauseOrder(order string) []chan int {
	o.withdrawOrder(fleetorders.Pause, order)
	return o.enforceFleetPauses()
}

// Kill runs KILL. It ends all clients and server connections of db at once, or of all databases if db is "". New clients wait for RESUME.
func (x *Command) Kill(db string) error {
	replies, err := x.orders.pauseForKill(db)
	if err != nil {
		return err
	}
	if err := x.awaitLoopReplies(replies); err != nil {
		return err
	}
	ctx, cancel := x.withAskTimeout()
	defer cancel()
	if _, err := ask.ActorOnEachLoop(ctx, x.ops.System(), x.ops.Sessions(), func(r chan<- bool) any { return &frontend.Kill{Database: db, Reply: r} }); err != nil {
		return err
	}
	if err := x.awaitLoopReplies(x.orders.sendToLanes(lane.Kill, db)); err != nil {
		return err
	}
	return x.awaitConnectionsClosed(lane.Pause, db, allowNoneToRemain)
}
