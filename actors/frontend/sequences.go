package frontend

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/sqltext"
)

// currval and lastval answer from the server connection, and nothing can take their numbers to another. So no statement that may read them
// runs on a connection that has numbers of another client, or older ones of its own; and a client that has drawn one keeps its connection
// for a moment, in case its next statement asks (docs/decisions/0041-sequences.md).

// drawing is a table or function through which clients draw numbers. The name 0 stands for all whose numbers nobody has asked for.
type drawing struct {
	database *watch.Watch
	name     uint32
}

// maxWaste is how long connections may be held in vain for one drawing while other clients wait. A client that asks begins that anew.
const maxWaste = 3 * time.Second

// account is the drawing that pays for a hold after a draw through name.
func (c *client) account(name uint32) drawing {
	if _, asked := c.wasted[drawing{c.route.Catalog, name}]; !asked {
		name = 0
	}
	return drawing{c.route.Catalog, name}
}

func (c *client) worthHolding(name uint32) bool {
	return name != 0 && c.route.LastvalWait > 0 && c.wasted[c.account(name)] < maxWaste
}

// numbers notes a statement that draws or reads them.
func (o *own) numbers(c *client, b *backend.Backend, facts sqltext.Facts, r catalog.Reach) {
	if r.Does&catalog.ReadsSequences != 0 && c.route.Catalog != nil {
		c.route.Catalog.NumbersAsked.Store(true)
	}
	switch {
	case facts.May(sqltext.Sequences) || r.Does&catalog.ReadsSequences != 0 && r.Sequence == 0:
		if o.drew != 0 {
			remember(&c.wasted, drawing{c.route.Catalog, o.drew}, 0)
		}
		if facts.Kind == sqltext.Select { // rows that refer to the number may be many
			b.Hold = backend.Hold{}
		}
	case r.Sequence != 0:
		o.drew, o.preferring = r.Sequence, preferringHoldings
		b.Hold = backend.Hold{Wanted: b.Foreign&^b.Removing()&backend.Numbers == 0 && c.worthHolding(r.Sequence)}
	}
}

// holds reports whether a client keeps its connection for now, behind a transaction.
func (o *own) holds(c *client, b *backend.Backend) bool {
	if b.Hold.Wanted && b.Hold.Since.IsZero() {
		b.Hold.Since = c.loop.Now()
		b.Wake(c.route.LastvalWait)
	}
	return b.Hold.Wanted
}

// endHold ends a hold that has begun, and was in vain.
func (o *own) endHold(c *client, b *backend.Backend) {
	if b.Hold.Since.IsZero() {
		return
	}
	if d := c.account(o.drew); lane.Wanted(b) {
		remember(&c.wasted, d, c.wasted[d]+c.loop.Now().Sub(b.Hold.Since))
	}
	b.Hold = backend.Hold{}
}

// outlives reports whether a hold goes on for the request that p begins with: that asks for a number, or runs nothing. Any other takes its
// turn in the queue.
func (o *own) outlives(c *client, b *backend.Backend, p []byte) bool {
	next := o.preview(c.knowledge(b), p)
	return next.Does&catalog.ReadsSequences != 0 || next.size > 0 && next.statements == 0
}

// discards reports whether the numbers of others are discarded in front of the request that p begins with. That is not needed for one plain
// statement, behind which the lease ends. It also wastes the cache of a sequence that has one, so there it waits until a client has asked.
func (o *own) discards(c *client, b *backend.Backend, p []byte, inBlock bool) bool {
	k := c.knowledge(b)
	next := o.preview(k, p)
	switch {
	case next.Does&catalog.ReadsSequences != 0, c.route.AlwaysIsolate, k.Catalog == nil, c.mode == Session:
		return true
	case k.CachedSequences() && !c.route.Catalog.NumbersAsked.Load() && k.All().Does&catalog.ReadsSequences == 0:
		return false
	}
	b.Alone = !inBlock && next.size == len(p) && next.statements == 1 && next.plain && !c.worthHolding(next.Sequence) &&
		k.trusted && next.Does&catalog.Opaque == 0 // code that cannot be read may ask
	return !b.Alone
}
