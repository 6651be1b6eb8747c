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
	"fencepost/cluster/standing"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
)

// pause is one PAUSE or KILL, from the command to its RESUME.
type pause struct {
	database string
	order    string // of the PAUSE FLEET that began it; "" for none; guarded by Orders.mu
	isKilled bool   // KILL relies on it, so a PAUSE that fails does not undo it; guarded by Orders.mu
	hasEnded atomic.Bool
}

// isInForce takes no lock, because the event loops call it.
func (p *pause) isInForce() bool { return !p.hasEnded.Load() }

// IsPaused reports whether a database has a pause of its own, or with "" whether all are paused.
func (o *Orders) IsPaused(database string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.paused[database] != nil
}

// PausedDatabases are those with a PAUSE of their own.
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

// PauseRow describes a pause. Database is "" for that of all databases.
type PauseRow struct {
	Database  string
	IsOfFleet bool
}

// Pauses are those in force, by database.
func (o *Orders) Pauses() (all []PauseRow) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, database := range slices.Sorted(maps.Keys(o.paused)) {
		isOfFleet := o.ops.Fleet() != nil && len(o.fleetPausesOf(database)) > 0
		all = append(all, PauseRow{Database: database, IsOfFleet: isOfFleet})
	}
	return all
}

// Pause is PAUSE of a database, or with "" of all. It returns when their server connections are closed.
func (x *Command) Pause(db string, isForced bool) error {
	if err := x.unbound(x.order != ""); err != nil {
		if x.order != "" { // PAUSE FLEET holds everywhere or nowhere
			return pgerr.ConsoleError(err.Message).WithDetail(err.Hint)
		}
		x.notice(err.Message)
	}
	p, replies, err := x.o.pause(db, x.order)
	if err != nil {
		return err
	}
	var pinned string
	err = x.settled(replies)
	if err == nil {
		pinned, err = x.awaitPause(p, isForced)
		if errors.Is(err, ask.ErrInterrupted) {
			x.o.unpause(p) // an interrupted PAUSE is undone, as in PgBouncer
		}
	}
	if err != nil && x.order != "" { // The fleet is paused as a whole or not at all.
		guard.Locked(&x.o.mu, func() {
			x.o.breakOrders(x.order)
			x.o.obeyPauses()
		})
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return latePause(pinned, isForced)
	case err != nil:
		return err
	}
	return nil
}

// pause begins a pause, unless everything is paused already. A database may be paused again: that waits for the same.
// order is that of a PAUSE FLEET, "" for none.
func (o *Orders) pause(database, order string) (*pause, []chan int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := o.paused[""]
	// The gossip may be quicker than the command, or the operator repeats it for a member that has resumed.
	isRepeated := all != nil && order != "" && all.order != "" && database == ""
	if all != nil && !isRepeated || o.suspended {
		return nil, nil, pgerr.ConsoleError("already suspended/paused")
	}
	if o.withdrawn(order) {
		return nil, nil, errWithdrawn
	}
	if order != "" {
		o.give(standing.Order{ID: order, Kind: standing.Pause, Target: database})
	}
	return o.pauseOf(database, order), o.control(lane.Pause, database), nil
}

// pauseOf returns the pause of a database, which it enters if there is none; o.mu is held.
func (o *Orders) pauseOf(database, order string) *pause {
	if o.paused[database] == nil {
		o.paused[database] = &pause{database: database, order: order}
	}
	return o.paused[database]
}

// pauseForKill begins a pause that only its own RESUME ends, whatever else is paused.
func (o *Orders) pauseForKill(database string) ([]chan int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.suspended {
		return nil, pgerr.ConsoleError("already suspended/paused")
	}
	o.pauseOf(database, "").isKilled = true
	return o.control(lane.Pause, database), nil
}

// unpause ends a pause that is still in force, unless KILL or the fleet relies on it.
func (o *Orders) unpause(p *pause) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.paused[p.database] != p || p.isKilled {
		return
	}
	if ids := o.fleetPausesOf(p.database); len(ids) > 0 {
		p.order = ids[0]
		return
	}
	o.resume(p.database) // who interrupts does not wait for the lanes
}

// resume ends a pause; o.mu is held. Pauses of all and of one database are independent, as in PgBouncer: the lanes
// keep whichever is left in force.
func (o *Orders) resume(database string) []chan int {
	o.paused[database].hasEnded.Store(true)
	delete(o.paused, database)
	return o.control(lane.Resume, database)
}

// Resume is RESUME: it ends the pause of a database, or with "" the pause of all.
func (x *Command) Resume(db string) error {
	var wasPaused bool
	var replies []chan int
	guard.Locked(&x.o.mu, func() {
		wasPaused = x.o.recordResume(db, x.order) // The gossip may be quicker than the command.
		if x.o.paused[db] != nil {
			wasPaused = true
			replies = x.o.resume(db)
		}
	})
	if !wasPaused {
		if db == "" {
			return pgerr.ConsoleError("pooler is not paused/suspended")
		}
		return pgerr.ConsoleError("database " + db + " is not paused")
	}
	return x.settled(replies)
}

// undo ends what a PAUSE FLEET began here, and nothing else: a database that was paused before stays paused.
func (o *Orders) undo(ctx context.Context, order string) error {
	x := o.Command(ctx, nil, "")
	var replies []chan int
	guard.Locked(&o.mu, func() {
		o.withdraw(standing.Pause, order)
		replies = o.obeyPauses()
	})
	return x.settled(replies)
}

// Kill is KILL: it ends all clients and server connections of a database, or of all, at once. New clients wait for RESUME.
func (x *Command) Kill(db string) error {
	replies, err := x.o.pauseForKill(db)
	if err != nil {
		return err
	}
	if err := x.settled(replies); err != nil {
		return err
	}
	ctx, cancel := x.limited()
	defer cancel()
	if _, err := ask.Each(ctx, x.ops.System(), x.ops.Sessions(), func(r chan<- bool) any { return &frontend.Kill{Database: db, Reply: r} }); err != nil {
		return err
	}
	if err := x.settled(x.o.control(lane.Kill, db)); err != nil {
		return err
	}
	return x.until(lane.Pause, db, excuseNone)
}
