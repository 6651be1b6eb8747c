package frontend

import (
	"fencepost/actors/frontend/phase"
	"fencepost/internal/pgerr"
)

// This file connects a session with its channels. listen.go explains how they move between server connections.

// channelsKnown goes on when the server has said which channels the session listens to.
func (f *Frontend) channelsKnown(answers []byte) {
	if e := f.listening.handOver(answers); e != nil {
		f.fail(e)
		return
	}
	f.resumeIfHandedOver()
}

// resumeIfHandedOver goes on if the session has only waited for its channels to arrive at the connection that listens for all clients.
func (f *Frontend) resumeIfHandedOver() {
	if f.ownQuery.isFor(channelHandover) && f.ownQuery.isAnswered() && f.listening.handedOver() {
		f.resume()
	}
}

// heardFromChannels takes a message from the actor that listens for all clients.
func (f *Frontend) heardFromChannels(m any) {
	if f.listening == nil || f.phase == phase.Ended {
		return
	}
	if e := f.listening.heard(m); e != nil {
		f.drain(e, f.ownQuery.isFor(channelHandover))
		return
	}
	f.deliverNotifications()
	if f.listening != nil && f.listening.overflows() {
		f.drain(pgerr.NotificationsUnread(maxUnread), false)
	}
	f.resumeIfHandedOver()
}

// deliverNotifications sends the client the notifications that have waited for the end of its transaction, as PostgreSQL would.
func (f *Frontend) deliverNotifications() {
	if f.phase == phase.Asking || f.phase == phase.Ended {
		return
	}
	f.listening.sendReady()
	hasNoTransaction := f.phase == phase.Idle || f.phase == phase.Waiting || f.isIdleOnConnection()
	if !hasNoTransaction {
		return
	}
	if e := f.listening.deliver(); e != nil {
		f.drain(e, false)
		return
	}
	hasNothingLeft := len(f.listening.channels) == 0 && len(f.listening.queue) == 0
	if hasNothingLeft && f.phase == phase.Idle {
		f.listening = nil
	}
}

// isIdleOnConnection reports whether the client has a server connection, and neither a transaction nor a message is under way on it.
func (f *Frontend) isIdleOnConnection() bool {
	if f.lease == nil {
		return false
	}
	b := f.lease.backend
	return b.Tracker().Idle() && b.AtBoundary() && f.scanner.AtBoundary()
}
