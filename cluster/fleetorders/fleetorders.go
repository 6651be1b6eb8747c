// Package fleetorders keeps the orders that a process must obey even if it was not there when they were given: PAUSE FLEET and SWITCHOVER.
// It is pure.
//
//	InForce                --one member resumes on its own------> PartlyResumed
//	InForce, PartlyResumed --RESUME FLEET, or the command fails--> Ended
//
// An order's stage only moves forward, so stores can be merged in any order. RESUME FLEET ends only the orders whose IDs it knows. It can
// therefore never end a later pause, however late it reaches a member.
package fleetorders

import (
	"cmp"
	"slices"
	"time"
)

const (
	// SwitchoverTTL is how long a switchover stays in force after its last heartbeat.
	SwitchoverTTL = 2 * time.Second
	// MaxPastPauses is how many pauses that no longer apply are kept, for the members that have missed their end.
	MaxPastPauses = 256
	// MaxOrders is the number of orders at which a Store stops accepting new orders from other processes.
	MaxOrders = 2048
	// switchoverRetention is how long a switchover is remembered after its last update. It exceeds the longest delay of a heartbeat.
	switchoverRetention = time.Minute
)

// Kind is the command that gave an order.
type Kind uint8

// The kinds.
const (
	Pause Kind = iota
	Switchover
)

// Stage is how far an order has come.
type Stage uint8

// The stages.
const (
	InForce Stage = iota
	// PartlyResumed means that some member has resumed on its own. The order then binds only the processes that already obey it. So if an
	// operator resumes each member in turn, no pause is left over for a member that starts weeks later.
	PartlyResumed
	Ended
)

// Order is one PAUSE FLEET or SWITCHOVER.
type Order struct {
	ID              string
	Kind            Kind
	Stage           Stage
	DatabaseOrShard string    // the database of a pause, "" for all; the shard of a switchover
	OldPrimary      string    // the primary that a switchover leaves
	EndedByResumeID string    // the ID of the RESUME FLEET that has ended a pause
	UpdatedAt       time.Time // of the last change or heartbeat
}

// Store holds the orders that one process knows. The zero value is empty. It is not safe for concurrent use.
type Store struct {
	entries []*entry // in the order of their arrival
	byID    map[string]*entry
}

type entry struct {
	Order
	appliesLocally bool // This process obeys the order.
}

// AddOrRenew records an order that this process carries out, or a heartbeat of that order. An order that has ended stays ended.
func (b *Store) AddOrRenew(now time.Time, o Order) {
	o.UpdatedAt = now
	e := b.merge(o)
	e.appliesLocally = e.Stage != Ended
	b.trim(now)
}

// HasEnded reports whether an order is known to have ended.
func (b *Store) HasEnded(id string) bool {
	e := b.byID[id]
	return e != nil && e.Stage == Ended
}

// EndOrder ends an order, even one that has not arrived yet.
func (b *Store) EndOrder(now time.Time, kind Kind, id string) {
	o := Order{ID: id, Kind: kind}
	if e := b.byID[id]; e != nil {
		o = e.Order
	}
	o.Stage = Ended
	o.UpdatedAt = now
	b.merge(o)
	b.trim(now)
}

// EndPauses ends the pauses of a database for all members. It reports whether the RESUME FLEET with the ID resumeID has ended any pause, on
// this member or on another.
func (b *Store) EndPauses(now time.Time, database, resumeID string) (hasEnded bool) {
	for _, e := range b.entries {
		if e.Kind != Pause || e.DatabaseOrShard != database {
			continue
		}
		if e.Stage != Ended {
			e.Stage = Ended
			e.EndedByResumeID = resumeID
			e.UpdatedAt = now
			e.appliesLocally = false
		}
		hasEnded = hasEnded || e.EndedByResumeID == resumeID
	}
	b.trim(now)
	return hasEnded
}

// EndLocally ends an order for this process only, and sets its stage to PartlyResumed. Other processes that already obey the order go on
// doing so. A process that first learns of the order when it is PartlyResumed does not obey it.
func (b *Store) EndLocally(now time.Time, id string) {
	if e := b.byID[id]; e != nil && e.appliesLocally {
		e.Stage = PartlyResumed
		e.UpdatedAt = now
		e.appliesLocally = false
	}
}

// Merge merges the orders that another process knows into the store.
func (b *Store) Merge(now time.Time, orders []Order) {
	for _, o := range orders {
		if b.byID[o.ID] != nil || len(b.entries) < MaxOrders {
			b.merge(o)
		}
	}
	b.trim(now)
}

func (b *Store) merge(o Order) *entry {
	if b.byID == nil {
		b.byID = map[string]*entry{}
	}
	e := b.byID[o.ID]
	if e == nil {
		e = &entry{Order: o, appliesLocally: o.Stage == InForce}
		b.byID[o.ID] = e
		b.entries = append(b.entries, e)
	}
	if cmp.Or(cmp.Compare(o.Stage, e.Stage), cmp.Compare(o.EndedByResumeID, e.EndedByResumeID), o.UpdatedAt.Compare(e.UpdatedAt)) > 0 {
		e.Order = o
	}
	if e.Stage == Ended {
		e.appliesLocally = false
	}
	return e
}

func (b *Store) trim(now time.Time) {
	var past, dropped []*entry
	for _, e := range b.entries {
		switch {
		case e.ID == "", e.Kind == Switchover && now.Sub(e.UpdatedAt) > switchoverRetention:
			dropped = append(dropped, e)
		case e.Kind == Pause && !e.appliesLocally:
			past = append(past, e)
		}
	}
	if len(past) > MaxPastPauses {
		slices.SortFunc(past, func(a, b *entry) int { return cmp.Or(b.UpdatedAt.Compare(a.UpdatedAt), cmp.Compare(a.ID, b.ID)) })
		dropped = append(dropped, past[MaxPastPauses:]...)
	}
	for _, e := range dropped {
		delete(b.byID, e.ID)
	}
	b.entries = slices.DeleteFunc(b.entries, func(e *entry) bool { return slices.Contains(dropped, e) })
}

// All returns every order, sorted by ID.
func (b *Store) All() []Order {
	orders := make([]Order, 0, len(b.entries))
	for _, e := range b.entries {
		orders = append(orders, e.Order)
	}
	slices.SortFunc(orders, func(a, b Order) int { return cmp.Compare(a.ID, b.ID) })
	return orders
}

// ActiveOrders returns the orders of one kind that this process must obey now.
func (b *Store) ActiveOrders(now time.Time, kind Kind) (orders []Order) {
	for _, e := range b.entries {
		hasLapsed := e.Kind == Switchover && now.Sub(e.UpdatedAt) >= SwitchoverTTL
		if e.Kind == kind && e.appliesLocally && !hasLapsed {
			orders = append(orders, e.Order)
		}
	}
	return orders
}
