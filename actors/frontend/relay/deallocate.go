package relay

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// A Query with several statements can deallocate a statement that the driver has prepared, as in psqlODBC's
// SAVEPOINT s;DEALLOCATE "x";RELEASE s. The server knows that statement under another name, so it first gets a placeholder under the
// client's name. It then runs the Query as it is, and its command tags show which DEALLOCATE statements it has reached. A placeholder
// that an error has left is removed after the transaction, like the copies of execute.go.

// followDeallocations puts the placeholders in front of the present Query, or makes it wait. dropped is its Report.Drops.
func (r *Pass) followDeallocations(dropped []string) {
	names := r.Session.Names
	if names == nil || !r.CanReplaceQuery() || r.nameIsUncertain() || !slices.ContainsFunc(dropped, names.CanHavePlaceholder) {
		return
	}
	if !r.Server.Answered() { // The tags and errors of earlier messages must not pass for those of this Query.
		r.FlushAndWait()
		return
	}
	r.joinExposedStatements()
	r.exposed.isDeallocating = true
	r.exposed.pendingDrops = dropped
	r.BeginEdit()
	for _, name := range dropped {
		if names.CanHavePlaceholder(name) {
			r.exposed.names[name] = struct{}{}
			r.Out = names.AppendPlaceholder(r.Out, r.Backend.Statements(), name)
		}
	}
}

// Check implements Feature. Later messages wait for the answer to such a Query, which decides what their names mean. The server
// would also skip them if it failed a placeholder.
func (x *exposedStatements) Check(r *Pass, m request.Message) *pgerr.Error {
	answerWillCome := !r.Server.CopyingIn() && !r.Server.HasLostTrack()
	if x.isDeallocating && answerWillCome && m.Type != wire.MsgTerminate {
		r.WaitForAnswers()
	}
	return nil
}

// Answered implements Feature. The client loses a statement with the tag of its DEALLOCATE, which no rollback undoes.
func (x *exposedStatements) Answered(answers conversation.Answers, _ backend.Seen) conversation.Answers {
	if !x.isDeallocating {
		return answers
	}
	for i := range answers {
		if isDeallocateTag(&answers[i]) && len(x.pendingDrops) > 0 {
			name := x.pendingDrops[0]
			x.pendingDrops = x.pendingDrops[1:]
			x.lease.Session.Names.Forget([]byte(name))
			delete(x.names, name)
		}
	}
	server := x.lease.Server
	if server.Skipping() {
		// A placeholder has failed, for example by a cancel. The client has that error, and a Sync gets it the ReadyForQuery
		// of the Query that the server skips.
		server.Sent(wire.MsgSync)
		x.lease.Backend.Write(wire.AppendSync(nil))
	}
	x.isDeallocating = !server.Answered()
	return answers
}

func isDeallocateTag(a *conversation.Answer) bool {
	return a.Is(wire.MsgCommandComplete) && string(a.Body()) == "DEALLOCATE\x00"
}
