// Package standing keeps the orders that a process must obey even if it was not there when they were given: PAUSE FLEET and
// SWITCHOVER. It is pure.
//
//	in force --one member resumes on its own--> broken
//	in force, broken --RESUME FLEET, or the command fails--> ended
//
// An order only moves forward, so books can be merged in any order. RESUME FLEET ends the orders that it knows by their IDs. It can
// therefore never end a later pause, however late it is heard of.
package standing

import (
	"cmp"
	"slices"
	"time"
)

const (
	// Lease is how long a switchover stays in force after its last heartbeat.
	Lease = 2 * time.Second
	// MaxPast is how many past pauses are kept for the members that have missed their end.
	MaxPast = 256
	// MaxOrders is the size from which a book takes no further orders from other processes.
	MaxOrders = 2048
	// keepSwitchover is longer than any heartbeat can be late.
	keepSwitchover = time.Minute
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
	// Broken binds only those who obey it already. If an operator resumes each member in turn, no pause may be left over for a member
	// that starts weeks later.
	Broken
	Ended
)

// Order is one PAUSE FLEET or SWITCHOVER.
type Order struct {
	ID      string
	Kind    Kind
	Stage   Stage
	Target  string    // the database of a pause, "" for all; the shard of a switchover
	From    string    // the primary that a switchover leaves
	EndedBy string    // the ID of the RESUME FLEET that has ended a pause
	At      time.Time // of the last change or heartbeat
}

// Book is what one process knows. The zero value is empty. It is not safe for concurrent use.
type Book struct {
	entries []*entry // in the order of their arrival
	byID    map[string]*entry
}

type entry struct {
	Order
	isObeyed bool // by this process
}

// Give enters an order that this process carries out, or a heartbeat of it. An order that has ended stays so.
func (b *Book) Give(now time.Time, o Order) {
	o.At = now
	e := b.merge(o)
	e.isObeyed = e.Stage != Ended
	b.trim(now)
}

// HasEnded reports whether an order is known to have ended.
func (b *Book) HasEnded(id string) bool {
	e := b.byID[id]
	return e != nil && e.Stage == Ended
}

// Withdraw ends an order, even one that has not arrived yet.
func (b *Book) Withdraw(now time.Time, kind Kind, id string) {
	o := Order{ID: id, Kind: kind}
	if e := b.byID[id]; e != nil {
		o = e.Order
	}
	o.Stage, o.At = Ended, now
	b.merge(o)
	b.trim(now)
}

// Resume ends the pauses of a database for everybody. It reports whether the command with the ID by has ended any, here or elsewhere.
func (b *Book) Resume(now time.Time, database, by string) (hasEnded bool) {
	for _, e := range b.entries {
		if e.Kind != Pause || e.Target != database {
			continue
		}
		if e.Stage != Ended {
			e.Stage, e.EndedBy, e.At = Ended, by, now
			e.isObeyed = false
		}
		hasEnded = hasEnded || e.EndedBy == by
	}
	b.trim(now)
	return hasEnded
}

// Break ends an order for this process alone.
func (b *Book) Break(now time.Time, id string) {
	if e := b.byID[id]; e != nil && e.isObeyed {
		e.Stage, e.At = Broken, now
		e.isObeyed = false
	}
}

// Merge takes in the orders that another process knows.
func (b *Book) Merge(now time.Time, orders []Order) {
	for _, o := range orders {
		if b.byID[o.ID] != nil || len(b.entries) < MaxOrders {
			b.merge(o)
		}
	}
	b.trim(now)
}

func (b *Book) merge(o Order) *entry {
	if b.byID == nil {
		b.byID = map[string]*entry{}
	}
	e := b.byID[o.ID]
	if e == nil {
		e = &entry{Order: o, isObeyed: o.Stage == InForce}
		b.byID[o.ID] = e
		b.entries = append(b.entries, e)
	}
	if cmp.Or(cmp.Compare(o.Stage, e.Stage), cmp.Compare(o.EndedBy, e.EndedBy), o.At.Compare(e.At)) > 0 {
		e.Order = o
	}
	if e.Stage == Ended {
		e.isObeyed = false
	}
	return e
}

func (b *Book) trim(now time.Time) {
	var past, dropped []*entry
	for _, e := range b.entries {
		switch {
		case e.ID == "", e.Kind == Switchover && now.Sub(e.At) > keepSwitchover:
			dropped = append(dropped, e)
		case e.Kind == Pause && !e.isObeyed:
			past = append(past, e)
		}
	}
	if len(past) > MaxPast {
		slices.SortFunc(past, func(a, b *entry) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.ID, b.ID)) })
		dropped = append(dropped, past[MaxPast:]...)
	}
	for _, e := range dropped {
		delete(b.byID, e.ID)
	}
	b.entries = slices.DeleteFunc(b.entries, func(e *entry) bool { return slices.Contains(dropped, e) })
}

// All returns every order, sorted by ID.
func (b *Book) All() []Order {
	orders := make([]Order, 0, len(b.entries))
	for _, e := range b.entries {
		orders = append(orders, e.Order)
	}
	slices.SortFunc(orders, func(a, b Order) int { return cmp.Compare(a.ID, b.ID) })
	return orders
}

// Binding returns the orders of one kind that this process must obey now.
func (b *Book) Binding(now time.Time, kind Kind) (orders []Order) {
	for _, e := range b.entries {
		hasLapsed := e.Kind == Switchover && now.Sub(e.At) >= Lease
		if e.Kind == kind && e.isObeyed && !hasLapsed {
			orders = append(orders, e.Order)
		}
	}
	return orders
}
