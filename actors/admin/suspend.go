package admin

import (
	"fencepost/actors/frontend"
	"fencepost/internal/pgerr"
)

// suspend is SUSPEND: sessions keep back what their clients send until RESUME. All connections stay open.
func suspend(x *execution, s statement) error {
	if len(s.args()) > 0 {
		return pgerr.ConsoleSyntax(s.text)
	}
	replies, changed := x.c.suspend(true)
	if !changed {
		return pgerr.ConsoleError("already suspended/paused")
	}
	if err := x.settled(replies); err != nil {
		return err
	}
	return x.done("SUSPEND")
}

// suspend begins or ends a suspension. A suspension and a PAUSE of everything exclude each other.
func (c *Console) suspend(on bool) (replies []chan int, changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.suspended == on || c.paused[""] != nil {
		return nil, false
	}
	c.suspended = on
	return sendToAll(c.ops.System(), c.ops.Sessions(), func(r chan<- int) any { return &frontend.Suspend{On: on, Reply: r} }), true
}

func (c *Console) isSuspended() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.suspended
}
