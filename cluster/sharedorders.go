package cluster

import (
	"sync"
	"sync/atomic"
	"time"

	"fencepost/cluster/fleetorders"
)

// SharedOrders holds the fleet orders (PAUSE FLEET and SWITCHOVER) that a process knows. The console writes them, and orders from the fleet
// and from other processes on the same port are merged in. No actor owns them, because a process must obey the orders that it has received
// before its shards get Ready.
//
// The zero value is empty. It is safe for concurrent use.
type SharedOrders struct {
	enforcer atomic.Pointer[func()]
	isSynced atomic.Bool

	mu    sync.Mutex // guards store; nothing that blocks is done while it is held
	store fleetorders.Store
}

// WithLock calls f with the store of orders, while holding the lock. f must not block.
func (o *SharedOrders) WithLock(f func(*fleetorders.Store)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f(&o.store)
}

// SetEnforcer registers obey as the function that puts the orders into effect, and calls it once. obey must not block.
func (o *SharedOrders) SetEnforcer(obey func()) {
	o.enforcer.Store(&obey)
	obey()
}

// Enforce puts the orders into effect. It does nothing until SetEnforcer has been called.
func (o *SharedOrders) Enforce() {
	if obey := o.enforcer.Load(); obey != nil {
		(*obey)()
	}
}

// IsStartupSyncOver reports whether this member has finished waiting for its fleet at startup: it has joined, has nobody to join, or has
// waited long enough.
func (o *SharedOrders) IsStartupSyncOver() bool { return o.isSynced.Load() }

// Encode returns the orders in the form that another process passes to MergeEncoded.
func (o *SharedOrders) Encode() []byte { return rosterAndOrders{orders: o.all()}.encode(time.Now()) }

// MergeEncoded merges the orders of another process, and enforces them. It returns an error if they are unreadable.
func (o *SharedOrders) MergeEncoded(encoded []byte) error {
	now := time.Now()
	a, err := decodeRosterAndOrders(encoded, now)
	o.merge(now, a.orders)
	return err
}

func (o *SharedOrders) all() (orders []fleetorders.Order) {
	o.WithLock(func(b *fleetorders.Store) { orders = b.All() })
	return orders
}

func (o *SharedOrders) merge(now time.Time, orders []fleetorders.Order) {
	if len(orders) > 0 {
		o.WithLock(func(b *fleetorders.Store) { b.Merge(now, orders) })
		o.Enforce()
	}
}

func (o *SharedOrders) markSynced() {
	o.isSynced.Store(true)
	o.Enforce()
}
