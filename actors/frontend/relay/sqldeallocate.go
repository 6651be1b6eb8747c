package relay

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// A Query with several statements can deallocate a statement that the driver has prepared, as in psqlODBC's SAVEPOINT s;DEALLOCATE
// "x";RELEASE s. The server knows that statement under another name, so Fencepost first prepares a placeholder under the client's name. The
// server then runs the Query unchanged, and the command tags show which DEALLOCATE statements it has reached. A placeholder that remains
// after an error is removed after the transaction, like the copies that sqlexecute.go prepares.

// trackDeallocates handles a Query that deallocates prepared statements which the server knows under other names. In front of the Query it
// prepares placeholder statements under the client's names, so that each DEALLOCATE finds its statement. If earlier messages are
// unanswered, it makes the Query wait instead. The parameter dropped is the Query's SessionReport.DeallocatedNames.
func (r *ChunkForwarder) trackDeallocates(dropped []string) {
	names := r.Session.PreparedNames
	canTrackNames := names != nil && r.CanReplaceQuery() && !r.nameIsUncertain()
	if !canTrackNames || !slices.ContainsFunc(dropped, names.CanHavePlaceholder) {
		return
	}
	if !r.Server.AllAnswered() { // The command tags and errors of earlier messages must not be mistaken for those of this Query.
		r.FlushAndWait()
		return
	}
	r.addClientNamedStatements()
	r.clientNamed.precedesQuery = true
	r.clientNamed.pendingDeallocates = dropped
	for _, name := range dropped {
		if names.CanHavePlaceholder(name) {
			r.preparePlaceholder(name)
		}
	}
}

// CheckMessage implements Feature. It makes messages wait while a Query is unanswered, if statements were prepared for it under the
// client's names. That answer decides which statement names still exist. The server would also skip the messages if
// preparing a placeholder failed.
func (x *clientNamedStatements) CheckMessage(r *ChunkForwarder, m request.Message) *pgerr.Error {
	answerWillCome := !r.Server.CopyingIn() && !r.Server.CannotMatchAnswers()
	if x.precedesQuery && answerWillCome && m.Type != wire.MsgTerminate {
		r.WaitForAnswers()
	}
	return nil
}

// FilterAnswers implements Feature. It forgets a client's statement when the command tag of its DEALLOCATE arrives, because no rollback
// undoes a DEALLOCATE.
func (x *clientNamedStatements) FilterAnswers(answers conversation.Answers, _ backend.AnswerSummary) conversation.Answers {
	if !x.precedesQuery {
		return answers
	}
	for i := range answers {
		if isDeallocateTag(&answers[i]) && len(x.pendingDeallocates) > 0 {
			name := x.pendingDeallocates[0]
			x.pendingDeallocates = x.pendingDeallocates[1:]
			x.lease.Session.PreparedNames.Forget([]byte(name))
			delete(x.names, name)
		}
	}
	server := x.lease.Server
	if server.SkipsUntilSync() {
		// Preparing a placeholder has failed, for example because of a cancel, so the server skips the Query. The client gets that error,
		// and a Sync produces the ReadyForQuery that the client expects for its Query.
		server.NoteSent(wire.MsgSync)
		x.lease.Backend.Write(wire.AppendSync(nil))
	}
	x.precedesQuery = !server.AllAnswered()
	if !x.precedesQuery {
		x.pendingDeallocates = nil
	}
	return answers
}

func isDeallocateTag(a *conversation.Answer) bool {
	return a.StartsMessage(wire.MsgCommandComplete) && string(a.Body()) == "DEALLOCATE\x00"
}
