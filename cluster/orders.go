package cluster

import (
	"sync"
	"sync/atomic"
	"time"

	"fencepost/cluster/standing"
)

// Orders are the standing orders of a process. The console writes them, and the fleet and the other processes on the port add theirs.
// They belong to no actor, because a process must obey what it has learnt before its shards hear that it is ready.
// The zero value is empty. Any goroutine may use it.
type Orders struct {
	obey       atomic.Pointer[func()]
	areCurrent atomic.Bool

	mu   sync.Mutex // guards book; nothing that blocks is done while it is held
	book standing.Book
}

// Use runs f on the book.
func (o *Orders) Use(f func(*standing.Book)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f(&o.book)
}

// EnforceBy names the function that puts the orders into effect, and calls it. It must not block.
func (o *Orders) EnforceBy(obey func()) {
	o.obey.Store(&obey)
	obey()
}

// Enforce puts the orders into effect.
func (o *Orders) Enforce() {
	if obey := o.obey.Load(); obey != nil {
		(*obey)()
	}
}

// AreCurrent reports whether a member has heard its fleet, or has waited long enough for it.
func (o *Orders) AreCurrent() bool { return o.areCurrent.Load() }

// Encode returns the orders for another process's Learn.
func (o *Orders) Encode() []byte { return annex{orders: o.all()}.encode(time.Now()) }

// Learn obeys the orders of another process. It fails if they are unreadable.
func (o *Orders) Learn(encoded []byte) error {
	now := time.Now()
	a, err := decodeAnnex(encoded, now)
	o.merge(now, a.orders)
	return err
}

func (o *Orders) all() (orders []standing.Order) {
	o.Use(func(b *standing.Book) { orders = b.All() })
	return orders
}

func (o *Orders) merge(now time.Time, orders []standing.Order) {
	if len(orders) > 0 {
		o.Use(func(b *standing.Book) { b.Merge(now, orders) })
		o.Enforce()
	}
}

func (o *Orders) setCurrent() {
	o.areCurrent.Store(true)
	o.Enforce()
}
