package eventloop

import "github.com/asynkron/protoactor-go/actor"

// Most messages of a transaction go from one actor to an idle actor on the same loop. ActorAddress.Send hands such a message off: it stores
// the message in the loop's single handoff slot, if that is free. The loop delivers it after the current callback, ahead of all queued
// work. A handoff needs no lock and no queue. The receiver sees no difference, and its messages keep their order
// (docs/dev/decisions/0029-cost-of-a-client.md).

// ActorAddress is the address of an actor, for senders on the actor's own loop. It lets them hand a message to the actor directly, without
// queueing it. That needs both Mailbox and Receiver. If Mailbox is nil, every message is queued as usual.
type ActorAddress struct {
	PID      *actor.PID
	Mailbox  *Mailbox
	Receiver HandoffReceiver
}

// HandoffReceiver is an actor that accepts messages directly from the loop's handoff slot, bypassing its mailbox.
type HandoffReceiver interface {
	// Handle processes a message in the same way as the actor's Receive.
	Handle(message any)
}

// handoffSlot holds the one message that is being handed off on a loop. It is empty while the field to is nil.
type handoffSlot struct {
	to       *Mailbox
	receiver HandoffReceiver
	message  any
}

// Send has the same effect as root.Send, but bypasses the mailbox's queue if the actor is idle and the loop's handoff slot is free. It must
// be called on the actor's loop.
func (a *ActorAddress) Send(root *actor.RootContext, message any) {
	if m := a.Mailbox; m != nil && m.canTakeHandoff() {
		h := &m.loop.handoff
		h.to = m
		h.receiver = a.Receiver
		h.message = message
		return
	}
	root.Send(a.PID, message)
}

// canTakeHandoff reports whether the actor is idle and the loop's handoff slot is free. It is always false in a simulation (Options.Seed),
// so that each message is a separate step there.
func (m *Mailbox) canTakeHandoff() bool {
	isIdle := !m.queued.Load() && !m.suspended && !m.isEnding
	return isIdle && m.loop.handoff.to == nil && m.loop.sim == nil
}

// deliverHandoff empties the handoff slot and passes the message to its receiver.
func (l *loop) deliverHandoff() {
	h := &l.handoff
	to, message := h.to, h.message
	h.to = nil
	if to.suspended { // One of the receiver's callbacks has failed since the message was sent.
		to.postFirst(message)
		return
	}
	l.owner.mb = to
	l.owner.message = message
	h.receiver.Handle(message)
	l.owner.mb = nil
	l.owner.message = nil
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
