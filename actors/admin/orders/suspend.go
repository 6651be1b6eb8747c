package orders

import (
	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
	"fencepost/internal/pgerr"
)

// Suspend is SUSPEND: sessions keep back what their clients send until RESUME. All connections stay open.
func (x *Command) Suspend() error {
	replies, changed := x.o.suspend(true)
	if !changed {
		return pgerr.ConsoleError("already suspended/paused")
	}
	return x.settled(replies)
}

// EndSuspension ends a SUSPEND, and reports whether there was one.
func (o *Orders) EndSuspension() bool {
	_, changed := o.suspend(false)
	return changed
}

// suspend begins or ends a suspension. A suspension and a PAUSE of everything exclude each other.
func (o *Orders) suspend(on bool) (replies []chan int, changed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.suspended == on || o.paused[""] != nil {
		return nil, false
	}
	o.suspended = on
	return ask.Send(o.ops.System(), o.ops.Sessions(), func(r chan<- int) any { return &frontend.Suspend{On: on, Reply: r} }), true
}

// IsSuspended reports whether a SUSPEND is in force.
func (o *Orders) IsSuspended() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.suspended
}
