package frontend

import (
	"fencepost/actors/frontend/listen"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
)

// This file connects a session with its channels. Package listen explains how they move between server connections.

// noteListen notes that the client's server connection may listen to new channels.
func (f *Frontend) noteListen() {
	if f.listening == nil {
		f.listening = listen.New(&f.lease.Lease)
	}
	f.listening.NoteListen()
}

// notifiedOnOwnConnection takes a notification that has come on the client's server connection.
func (f *Frontend) notifiedOnOwnConnection(m []byte) {
	f.listening.NotifiedHere(m)
	f.endIfTooManyWait()
	f.resumeIfQueryIsOver()
}

func (f *Frontend) endIfTooManyWait() {
	if f.listening == nil {
		return
	}
	if e := f.listening.Overflow(); e != nil {
		f.drain(e, false)
	}
}

// heardFromChannels takes a message from the actor that listens for all clients.
func (f *Frontend) heardFromChannels(m any) {
	if f.listening == nil || f.phase == phase.Ended {
		return
	}
	if e := f.listening.Heard(m); e != nil {
		f.drain(e, f.ownQuery.isFor(relay.ChannelHandover))
		return
	}
	f.deliverNotifications()
	f.endIfTooManyWait()
	f.resumeIfQueryIsOver()
}

// deliverNotifications sends the client the notifications that have waited for the end of its transaction, as PostgreSQL would.
func (f *Frontend) deliverNotifications() {
	if f.phase == phase.Ended {
		return
	}
	f.listening.MakeReady()
	if f.phase == phase.Asking {
		return
	}
	f.listening.SendReady()
	hasNoTransaction := f.phase == phase.Idle || f.phase == phase.Waiting || f.isIdleOnConnection()
	if !hasNoTransaction {
		return
	}
	f.listening.DropDoubtful(f.session.Changes != nil || f.lease != nil && f.lease.Unjudged.HasRun)
	if e := f.listening.Deliver(); e != nil {
		f.drain(e, false)
		return
	}
	if f.listening.IsOver() && f.phase == phase.Idle {
		f.listening = nil
	}
}
