package eventloop

import "github.com/asynkron/protoactor-go/actor"

// Most messages of a transaction go from one actor of a loop to another that has nothing else to do. Such a message is handed off: it
// waits in one slot of the loop, and is the next thing that runs. That takes no lock and no queue. The receiver notices no difference,
// and the order of any two messages to it is kept (docs/dev/decisions/0029-cost-of-a-client.md).

// Address is that of an actor, for senders on the actor's own loop. Mailbox and Receiver may be nil, and then no message is handed off.
type Address struct {
	PID      *actor.PID
	Mailbox  *Mailbox
	Receiver Receiver
}

// Receiver is an actor that takes handoffs.
type Receiver interface {
	// Handle does what Receive does for a message.
	Handle(message any)
}

// handoff is the loop's slot. It is empty while to is nil.
type handoff struct {
	to       *Mailbox
	receiver Receiver
	message  any
}

// Send is root.Send. It must be called on the loop.
func (a *Address) Send(root *actor.RootContext, message any) {
	if m := a.Mailbox; m != nil && m.takesHandoff() {
		h := &m.loop.handoff
		h.to, h.receiver, h.message = m, a.Receiver, message
		return
	}
	root.Send(a.PID, message)
}

// takesHandoff reports false in a seeded run, so that each message is a step of its own there.
func (m *Mailbox) takesHandoff() bool {
	isIdle := !m.queued.Load() && !m.suspended && !m.isEnding
	return isIdle && m.loop.handoff.to == nil && m.loop.sim == nil
}

// deliverHandoff empties the slot.
func (l *loop) deliverHandoff() {
	h := &l.handoff
	to, message := h.to, h.message
	h.to = nil
	if to.suspended { // One of its callbacks has failed meanwhile.
		to.postFirst(message)
		return
	}
	l.owner.mb, l.owner.message = to, message
	h.receiver.Handle(message)
	l.owner.mb, l.owner.message = nil, nil
}

// postFirst queues a user message in front of all others.
func (m *Mailbox) postFirst(message any) {
	m.mu.Lock()
	m.push(message, false)
	if m.only == nil {
		waiting := m.backlog.user.buf[m.backlog.user.head:]
		copy(waiting[1:], waiting)
		waiting[0] = message
	}
	m.schedule()
}
