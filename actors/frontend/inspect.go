package frontend

import (
	"fencepost/actors/frontend/relay"
	"fencepost/internal/ownsql"
	"fencepost/internal/state"
)

// This file runs the queries that find out and put right what a transaction has left in its session.

// inspect sends the inspection that NeedsInspection has found due.
func (f *Frontend) inspect() {
	f.Stats.Inspections++
	f.ask(f.lease.Inspection(), (*Frontend).inspected)
}

// inspected takes the server's answers.
func (f *Frontend) inspected(answers []byte) {
	l, session := f.lease, &f.session
	e := relay.FirstError(answers)
	switch {
	case e == nil:
		l.ReadInspection(answers)
	case l.MayInspectAgain(e):
	case session.Changes.EndWithDiscard():
		l.LearnFromDiscard()
	case l.InspectsOnAGuess: // Nothing shows that the client has any state, so the connection is only reset.
		f.giveBack(l.ConditionWithoutInspection())
		session.Changes = nil
		f.becomeIdle()
		return
	default: // It may have hit a time limit of the client's own. The client stays on the connection until an inspection succeeds.
		l.WarnOfDeniedInspection(e, &f.sessions.deniedInspections)
		session.InspectionFailed = true
		session.Pins |= state.Unknown
	}
	f.resume()
}

// checkPins finds out what a client in session mode would lose with its connection.
func (f *Frontend) checkPins() {
	f.ask(relay.PinsQuery(), func(f *Frontend, answers []byte) {
		f.lease.checkedPins = relay.ReadPins(answers)
		f.lease.pinsAreChecked = true
		f.resume()
	})
}

// restoreStartupSettings is for a client that stays on its connection after such a reset.
func (f *Frontend) restoreStartupSettings() {
	b, wanted := f.lease.Backend, f.session.Settings
	f.lease.LacksStartupSettings = false
	f.ask(f.lease.QueryAfterAnswer(ownsql.ReadCommitted, state.Change(b.Settings(), wanted)), func(f *Frontend, answers []byte) {
		if e := relay.FirstError(answers); e != nil {
			f.fail(e)
			return
		}
		b.NoteSettings(wanted, 0)
		f.resume()
	})
}
