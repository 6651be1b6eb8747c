package relay

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file has the rules for a Query and a FunctionCall on a shared connection. statements.go has those for the extended protocol.

// editQuery judges a Query, and refuses or rewrites it if it must. An error ends the session.
func (r *Pass) editQuery(m request.Message) *pgerr.Error {
	if awaitsMore, e := client.AwaitsMoreBytes(m); awaitsMore || e != nil {
		r.Waits = awaitsMore
		return e
	}
	if m.IsLong() {
		r.Reach = r.Knowledge().reachOfTooLongText()
		r.beginValueSearch(m)
		if r.valueSearch.hasFound() {
			r.Reach.Does |= catalog.ReadsSequences
		}
	} else {
		r.JudgeText(m.Body, false)
	}
	if isHarmless := r.Text.Facts.Session == nil && r.Reach.Does == 0; isHarmless {
		return nil
	}
	if r.refusesAsPinning() && r.RefuseQuery(m, pgerr.StatementPins()) {
		return nil
	}
	if name := r.Text.Facts.Executes(); name != "" {
		r.exposeForQuery(m, name)
		if r.Waits || r.IsTracked {
			return nil
		}
		r.judgeExecuted(name)
	}
	if r.mayReadForeignSequenceValue() {
		e := pgerr.NumbersNotKept()
		if r.RefuseQuery(m, e) || r.Server.Skipping() {
			return nil
		}
		return e
	}
	if name := r.Text.Facts.Deallocates(); name != "" {
		r.rewriteDeallocate(m, name)
	} else if report := r.Text.Facts.Session; report.May(sqltext.DropsSome) {
		r.followDeallocations(report.Drops)
	}
	return nil
}

// refusesAsPinning reports whether the last text would pin the client although the settings say pin = "refuse".
func (r *Pass) refusesAsPinning() bool {
	return r.Route.RefusePins && r.wouldPin(r.Text.Facts.Session)
}

func (l *Lease) wouldPin(shown *sqltext.Report) bool {
	return shown.May(Pinning&^sqltext.Loads) || shown.May(sqltext.Loads) && !l.loadsNothingNew(shown)
}

// CanReplaceQuery reports whether the server would run a Query now, and its answer could be told from others.
func (r *Pass) CanReplaceQuery() bool {
	server := r.Server
	return !server.Skipping() && !server.CopyingIn() && !server.HasLostTrack()
}

// RefuseQuery is refuseMessage for a Query. A Sync follows the failing message, so that the client gets its ReadyForQuery. It reports
// false if the Query cannot be replaced.
func (r *Pass) RefuseQuery(m request.Message, e *pgerr.Error) bool {
	if !m.IsWhole() || !r.CanReplaceQuery() {
		return false
	}
	r.refuseMessage(m, e)
	r.Out = wire.AppendSync(r.Out)
	r.Server.Sent(wire.MsgSync)
	return true
}

// rewriteDeallocate deals with "DEALLOCATE name", which some drivers send to drop a statement that they have made with a Parse. The
// server knows that statement under another name, and other clients may be using it.
func (r *Pass) rewriteDeallocate(m request.Message, name string) {
	names, server := r.Session.Names, r.Server
	if names == nil || names.Len() == 0 {
		return
	}
	if !r.CanReplaceQuery() || r.nameIsUncertain() {
		return
	}
	if server.IsOpen(wire.MsgQuery) { // an earlier Query may make the transaction fail
		r.WaitForAnswers()
		return
	}
	if !names.Has([]byte(name)) || server.Status() == wire.TxFailed {
		return // the server has the right error
	}
	r.BeginEdit()
	r.Out = names.Deallocate(r.Out, r.Backend.Statements(), []byte(name))
	server.Sent(wire.MsgSync)
	r.LeaveOut(m.Len())
	r.IsTracked = true
}

// noteQuery notes a Query that the server will run.
func (r *Pass) noteQuery(m request.Message) {
	if r.WhyUnplanned != 0 {
		r.recruiter.SendsUnplanned(m, r.Text.Facts)
	}
	r.Backend.Statements().NotePossibleRollback()
	if r.Text.Facts.May(sqltext.TooLong) {
		r.noteLongQuery(m)
	} else {
		r.noteStatement(r.Text.Facts)
	}
	if r.Text.Facts.May(sqltext.Clears) {
		r.Session.Statements(r.Place).MayClear() // the client's first Parse may follow at once
	}
	r.Session.DropUnnamed()
}

// noteLongQuery notes the beginning of a Query that is not read. Its facts judge only the first statement, so a search takes their place.
func (r *Pass) noteLongQuery(m request.Message) {
	facts := r.Text.Facts
	facts.Session = sqltext.Unread().Session
	r.noteStatement(facts)
	r.Session.Changes.BeginLongQuery()
	r.Session.Changes.AddToLongQuery(m.Body)
	r.isInLongQuery = !m.IsWhole()
}

// noteFunctionCall notes a FunctionCall. An error ends the session.
func (r *Pass) noteFunctionCall(m request.Message) *pgerr.Error {
	if r.Mode == shared.Session {
		return nil
	}
	r.unnamed.isHarmless = false // The function may run DDL.
	known := r.Knowledge()
	function, hasArrived := m.Function()
	r.Reach = known.reachOfTooLongText()
	if hasArrived {
		r.Reach = known.Function(function)
	}
	r.widenReach(known, sqltext.Facts{})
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
