package frontend

import (
	"fencepost/actors/frontend/relay"
	"fencepost/internal/ownsql"
	"fencepost/internal/state"
)

// This file runs the queries that find out and put right what a transaction has left in its session.

// awaitGuard waits for the server's answer to the guard. The client is not read meanwhile, because its next request would otherwise keep
// the connection from the clients that wait for one.
func (f *Frontend) awaitGuard() {
	l := f.lease
	l.guardQuery = relay.InternalQuery{Purpose: l.PurposeAfterAnswer(), MaxResultBytes: relay.MaxInternalResultBytes}
	l.guardWait = runningInternalQuery{InternalQuery: &l.guardQuery, onAnswered: func(f *Frontend, _ []byte) { f.resumeAfterInternalQuery() }}
	f.sendInternalQuery(&l.guardWait)
}

// inspect sends the inspection that NeedsInspection has found due.
func (f *Frontend) inspect() {
	f.Stats.Inspections++
	f.requestCatalogIfDue() // A catalog that is current may spare the next transactions their inspection.
	f.runInternalQuery(f.lease.InspectionQuery(), (*Frontend).inspected)
}

// inspected takes the server's answers.
func (f *Frontend) inspected(answers []byte) {
	l, session := f.lease, &f.session
	e := relay.FirstError(answers)
	switch {
	case e == nil:
		l.ApplyInspectionResult(answers)
	case l.ShouldRetryInspection(e):
	case session.UninspectedChanges.EndedWithDiscardAll():
		l.AssumeSessionDiscarded()
	case l.InspectionIsPrecautionary: // Nothing shows that the client has any state, so the connection is only reset.
		f.checkIn(l.UninspectedCheckinCondition())
		session.UninspectedChanges = nil
		f.becomeIdle()
		return
	default: // It may have hit a time limit of the client's own. The client stays on the connection until an inspection succeeds.
		l.LogInspectionDenied(e, &f.sessions.deniedInspections)
		session.InspectionFailed = true
		session.Pins |= state.PinInspectionFailed
	}
	f.resumeAfterInternalQuery()
}

// checkPins finds out what a client in session mode would lose with its connection.
func (f *Frontend) checkPins() {
	f.runInternalQuery(relay.PinsQuery(), func(f *Frontend, answers []byte) {
		f.lease.checkedPins = relay.ParsePinsResult(answers)
		f.lease.pinsAreChecked = true
		f.resumeAfterInternalQuery()
	})
}

// restoreStartupSettings is for a client that stays on its connection after such a reset.
func (f *Frontend) restoreStartupSettings() {
	b, wanted := f.lease.Backend, f.session.Settings
	f.lease.LacksStartupSettings = false
	f.runInternalQuery(f.lease.NewQueryBetweenRequests(ownsql.SetReadCommitted, state.Change(b.Session.UnreportedSettings(), wanted)), func(f *Frontend, answers []byte) {
		if e := relay.FirstError(answers); e != nil {
			f.fail(e)
			return
		}
		b.Session.NoteSettings(wanted, 0)
		f.resumeAfterInternalQuery()
	})
}
