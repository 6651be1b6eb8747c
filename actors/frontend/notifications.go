package frontend

import (
	"fencepost/actors/frontend/listen"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
)

// This file connects a session with its LISTEN channels. Package listen explains how the channels move between server connections.

// noteListen notes that the client's server connection may listen to new channels.
func (f *Frontend) noteListen() {
	if f.listening == nil {
		f.listening = listen.New(&f.lease.Lease)
	}
	f.listening.NoteListen()
}

// onBackendNotification handles a notification that has arrived on the client's own server connection.
func (f *Frontend) onBackendNotification(m []byte) {
	f.listening.OnBackendNotification(m)
	f.endIfInboxOverflows()
	f.resumeIfQueryIsOver()
}

func (f *Frontend) endIfInboxOverflows() {
	if f.listening == nil {
		return
	}
	if e := f.listening.CheckInboxOverflow(); e != nil {
		f.endAfterTransaction(e, false)
	}
}

// onSharedListenerMessage handles a message from the actor that listens on behalf of all clients (package channels).
func (f *Frontend) onSharedListenerMessage(m any) {
	if f.listening == nil || f.phase == phase.Ended {
		return
	}
	if e := f.listening.HandleChannelsMessage(m); e != nil {
		f.endAfterTransaction(e, f.ownQuery.hasPurpose(relay.ListenHandover))
		return
	}
	f.deliverNotifications()
	f.endIfInboxOverflows()
	f.resumeIfQueryIsOver()
}

// deliverNotifications sends the client the notifications that have waited for the end of its transaction, as PostgreSQL would.
func (f *Frontend) deliverNotifications() {
	if f.phase == phase.Ended {
		return
	}
	f.listening.ConvertQueuedNotifications()
	if f.phase == phase.Asking {
		return
	}
	f.listening.SendWithheldReadyForQuery()
	hasNoTransaction := f.phase == phase.Idle || f.phase == phase.Waiting || f.isIdleWithBackend()
	if !hasNoTransaction {
		return
	}
	f.listening.DropDuplicateNotifications(f.session.UninspectedChanges != nil || f.lease != nil && f.lease.Unverified.HasRun)
	if e := f.listening.DeliverNotifications(); e != nil {
		f.endAfterTransaction(e, false)
		return
	}
	if f.listening.IsEmpty() && f.phase == phase.Idle {
		f.listening = nil
	}
}
