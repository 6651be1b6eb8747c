package frontend

import (
	"fencepost/actors/frontend/phase"
)

// This file connects a session with its channels. listen.go explains how they move between server connections.

// maxChannelAnswers bounds the answers about a session's channels, which have two digits for each byte of a name.
const maxChannelAnswers = 4 * maxAnswers

// beginHandover asks the server which channels the session listens to.
func (f *Frontend) beginHandover() {
	f.ask(&ownQuery{purpose: channelHandover, messages: f.listening.channelsQueries(), limit: maxChannelAnswers, then: (*Frontend).channelsKnown})
}

// notifiedOnOwnConnection takes a notification that has come on the client's server connection.
func (f *Frontend) notifiedOnOwnConnection(m []byte) {
	f.listening.notifiedHere(m)
	f.endIfTooManyWait()
	f.resumeIfHandedOver()
}

func (f *Frontend) endIfTooManyWait() {
	if f.listening == nil {
		return
	}
	if e := f.listening.overflow(); e != nil {
		f.drain(e, false)
	}
}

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
	f.endIfTooManyWait()
	f.resumeIfHandedOver()
}

// deliverNotifications sends the client the notifications that have waited for the end of its transaction, as PostgreSQL would.
func (f *Frontend) deliverNotifications() {
	if f.phase == phase.Ended {
		return
	}
	f.listening.makeReady()
	if f.phase == phase.Asking {
		return
	}
	f.listening.sendReady()
	hasNoTransaction := f.phase == phase.Idle || f.phase == phase.Waiting || f.isIdleOnConnection()
	if !hasNoTransaction {
		return
	}
	if f.hasNoNewChannel() {
		f.listening.doubtful = nil // Channels delivers them all.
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

// hasNoNewChannel reports whether no LISTEN has run since the last handover, not even in a function that is still to be inspected.
func (f *Frontend) hasNoNewChannel() bool {
	ranUnjudgedCode := f.lease != nil && f.lease.unjudged.hasRun
	return !f.listening.changed && f.session.changes == nil && !ranUnjudgedCode
}

// isIdleOnConnection reports whether the client has a server connection, and neither a transaction nor a message is under way on it.
func (f *Frontend) isIdleOnConnection() bool {
	if f.lease == nil {
		return false
	}
	b := f.lease.backend
	return b.Conversation().Idle() && b.AtBoundary() && f.scanner.AtBoundary()
}
