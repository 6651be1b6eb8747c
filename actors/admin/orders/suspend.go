package orders

import (
	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
	"fencepost/internal/pgerr"
)

// Suspend runs SUSPEND. Sessions hold back their clients' requests until RESUME. All connections stay open.
func (x *Command) Suspend() error {
	replies, changed := x.orders.setSuspended(true)
	if !changed {
		return pgerr.ConsoleError("already suspended/paused")
	}
	return x.awaitLoopReplies(replies)
}

// EndSuspension ends a SUSPEND, and reports whether there was one.
func (o *Orders) EndSuspension() bool {
	_, changed := o.setSuspended(false)
	return changed
}

// setSuspended begins or ends a suspension. It changes nothing while there is a pause of all databases.
func (o *Orders) setSuspended(on bool) (replies []chan int, changed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.suspended == on || o.paused[""] != nil {
		return nil, false
	}
	o.suspended = on
	return ask.SendToEach(o.ops.System(), o.ops.Sessions(), func(r chan<- int) any { return &frontend.Suspend{On: on, Reply: r} }), true
}

// IsSuspended reports whether a SUSPEND is in force.
func (o *Orders) IsSuspended() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.suspended
}
