package frontend

import (
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file has the rules for a Query and a FunctionCall on a shared connection. statements.go has those for the extended protocol.

// editQuery judges a Query, and refuses or rewrites it if it must. An error ends the session.
func (r *relayPass) editQuery(m request.Message) *pgerr.Error {
	if awaitsMore, e := awaitsMoreBytes(m); awaitsMore || e != nil {
		r.waits = awaitsMore
		return e
	}
	known := r.knowledge()
	if m.IsLong() {
		r.reach = known.reachOfTooLongText()
		r.beginValueSearch(m)
		if r.valueSearch.hasFound() {
			r.reach.Does |= catalog.ReadsSequences
		}
	} else {
		r.reach = r.possibleReach(known, r.text.Reach(known.Catalog, m.Body, false), r.text.Facts)
	}
	if r.refusesAsPinning() && r.refuseQuery(m, pgerr.StatementPins()) {
		return nil
	}
	if r.mayReadForeignSequenceValue() {
		e := pgerr.NumbersNotKept()
		if r.refuseQuery(m, e) || r.backend.Conversation().Skipping() {
			return nil
		}
		return e
	}
	r.rewriteDeallocate(m)
	return nil
}

// refusesAsPinning reports whether the last text would pin the client although the settings say pin = "refuse".
func (r *relayPass) refusesAsPinning() bool {
	return r.route.RefusePins && r.text.Facts.May(pinning)
}

// canReplaceQuery reports whether the server would run a Query now, and its answer could be told from others.
func (r *relayPass) canReplaceQuery() bool {
	tracker := r.backend.Conversation()
	return !tracker.Skipping() && !tracker.CopyingIn() && !tracker.HasLostTrack()
}

// refuseQuery is refuseMessage for a Query. A Sync follows the failing message, so that the client gets its ReadyForQuery. It reports
// false if the Query cannot be replaced.
func (r *relayPass) refuseQuery(m request.Message, e *pgerr.Error) bool {
	if !m.IsWhole() || !r.canReplaceQuery() {
		return false
	}
	r.refuseMessage(m, e)
	r.out = wire.AppendSync(r.out)
	r.backend.Conversation().Sent(wire.MsgSync)
	return true
}

// rewriteDeallocate deals with "DEALLOCATE name", which some drivers send to drop a statement that they have made with a Parse. The
// server knows that statement under another name, and other clients may be using it.
func (r *relayPass) rewriteDeallocate(m request.Message) {
	names, tracker := r.session.names, r.backend.Conversation()
	name := r.text.Facts.Deallocates()
	if name == "" || names == nil || names.Len() == 0 {
		return
	}
	if !r.canReplaceQuery() || r.nameIsUncertain() {
		return
	}
	if tracker.IsOpen(wire.MsgQuery) { // an earlier Query may make the transaction fail
		r.waitForAnswers()
		return
	}
	if !names.Has([]byte(name)) || tracker.Status() == wire.TxFailed {
		return // the server has the right error
	}
	r.beginEdit()
	r.out = names.Deallocate(r.out, r.backend.Statements(), []byte(name))
	tracker.Sent(wire.MsgSync)
	r.leaveOut(m.Len())
	r.isTracked = true
}

// noteQuery notes a Query that the server will run.
func (r *relayPass) noteQuery(m request.Message) {
	r.backend.Statements().NotePossibleRollback()
	if r.text.Facts.May(sqltext.TooLong) {
		r.noteLongQuery(m)
	} else {
		r.noteStatement(r.text.Facts)
	}
	if r.text.Facts.May(sqltext.Clears) {
		r.session.statements(r.place).MayClear() // the client's first Parse may follow at once
	}
	r.session.dropUnnamed()
}

// noteLongQuery notes the beginning of a Query that is not read. Its facts judge only the first statement, so a search takes their place.
func (r *relayPass) noteLongQuery(m request.Message) {
	facts := r.text.Facts
	facts.Session = sqltext.Unread().Session
	r.noteStatement(facts)
	r.session.changes.BeginLongQuery()
	r.session.changes.AddToLongQuery(m.Body)
	r.isInLongQuery = !m.IsWhole()
}

// noteFunctionCall notes a FunctionCall. An error ends the session.
func (r *relayPass) noteFunctionCall(m request.Message) *pgerr.Error {
	if r.mode == Session {
		return nil
	}
	known := r.knowledge()
	function, hasArrived := m.Function()
	reach := known.reachOfTooLongText()
	if hasArrived {
		reach = known.Function(function)
	}
	r.reach = r.possibleReach(known, reach, sqltext.Facts{})
	if r.mayReadForeignSequenceValue() {
		return pgerr.NumbersNotKept()
	}
	var facts sqltext.Facts
	if !largeObjectFunctions[function] {
		facts.Session = sqltext.Unread().Session
	}
	r.noteStatement(facts)
	return nil
}

// largeObjectFunctions are the OIDs of lo_open, lo_close, loread and so on. Drivers use FunctionCall for these, and they leave nothing
// in a session.
var largeObjectFunctions = map[uint32]bool{
	715: true, 764: true, 767: true, 952: true, 953: true, 954: true, 955: true, 956: true, 957: true, 958: true, 964: true, 1004: true,
	3170: true, 3171: true, 3172: true,
}
