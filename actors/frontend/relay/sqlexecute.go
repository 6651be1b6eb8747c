package relay

import (
	"maps"
	"slices"

	"fencepost/actors/backend/serversession"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// SQL can name a statement that the driver has prepared, as in the EXPLAIN EXECUTE of sqlx's macros. The server then gets a copy of that
// statement under the client's name until the transaction ends. The name is not replaced in the SQL, because that SQL may itself be a
// prepared statement that moves between connections, and because the server's errors quote the name.

// clientNamedStatements is the feature that tracks the statements that were prepared on the server under the client's own names, and
// removes them after the transaction. They are the copies for EXECUTE, the placeholders of sqldeallocate.go, and the statements of
// list_prepared_statements.go.
type clientNamedStatements struct {
	BaseFeature
	lease *Lease
	names map[string]struct{}
	// queryAwaitsParse is set while the client's next message is a Query with an EXECUTE, and the Parse for the copy of its target has been
	// sent.
	queryAwaitsParse bool
	// precedesQuery is set while a Query with such statements in front of it is unanswered. pendingDeallocates lists, in order, the names in
	// that Query's DEALLOCATE statements that have not succeeded yet.
	precedesQuery      bool
	pendingDeallocates []string
}

// QueryAfterTransaction implements Feature.
func (x *clientNamedStatements) QueryAfterTransaction() *InternalQuery {
	if len(x.names) == 0 {
		return nil
	}
	var closes []byte
	for _, name := range slices.Sorted(maps.Keys(x.names)) {
		closes = x.lease.Session.PreparedNames.CloseUnderClientName(closes, name)
	}
	q := NewInternalBatch(x.lease.PurposeAfterAnswer(), wire.AppendSync(closes))
	q.KeepsUnnamedStatement = true
	q.OnResult = func(answers []byte) *pgerr.Error {
		e := FirstError(answers)
		if e == nil {
			clear(x.names)
		}
		return e
	}
	return q
}

// OnLeaseEnd implements Feature. Statements under the client's names remain on the server if the lease ends in the middle of a transaction.
func (x *clientNamedStatements) OnLeaseEnd() {
	if len(x.names) > 0 {
		x.lease.Backend.Session.AddEarlierClientLeftovers(serversession.IrremovableState)
	}
}

// canPrepareUnderClientName reports whether a name in SQL, as in EXECUTE name, refers to a statement that the client's driver has prepared
// with a Parse. The statement must also be one that SQL's PREPARE could have created. While that is uncertain, it reports false, and may
// make the current message wait.
func (r *ChunkForwarder) canPrepareUnderClientName(name string) bool {
	if name == "" || r.Session.PreparedNames == nil {
		return false
	}
	return !r.nameIsUncertain() && r.Session.PreparedNames.CanPrepareUnderClientName(name)
}

// addClientNamedStatements adds the clientNamedStatements feature to the lease, unless the lease has it already.
func (l *Lease) addClientNamedStatements() {
	if l.clientNamed == nil {
		l.clientNamed = &clientNamedStatements{lease: l, names: map[string]struct{}{}}
		l.AddFeature(l.clientNamed)
	}
}

// prepareUnderClientName prepares a copy of the driver's statement under the client's own name, in front of the current message.
func (r *ChunkForwarder) prepareUnderClientName(name string) {
	r.addClientNamedStatements()
	r.clientNamed.names[name] = struct{}{}
	r.BeginEdit()
	r.EditedOutput = r.Session.PreparedNames.PrepareUnderClientName(r.EditedOutput, r.Backend.Statements(), name)
}

// preparePlaceholder prepares an empty statement under the client's own name, in front of the current message.
func (r *ChunkForwarder) preparePlaceholder(name string) {
	r.addClientNamedStatements()
	r.clientNamed.names[name] = struct{}{}
	r.BeginEdit()
	r.EditedOutput = r.Session.PreparedNames.AppendPlaceholder(r.EditedOutput, r.Backend.Statements(), name)
}

// provideExecuteTarget prepares a copy of the statement that an EXECUTE names, if facts describe an EXECUTE. It is called for Parse, Bind
// and Describe, because the server looks up the target's columns for each of these messages.
func (r *ChunkForwarder) provideExecuteTarget(facts sqltext.Facts) {
	if name := facts.ExecutedName(); r.canPrepareUnderClientName(name) {
		r.prepareUnderClientName(name)
	}
}

// provideExecuteTargetForQuery prepares a copy of the statement that a Query's EXECUTE names, and makes the Query wait for the answer. If
// the copy's Parse fails, the client gets that error. The server would then skip the Query, so a Sync is sent in its place.
func (r *ChunkForwarder) provideExecuteTargetForQuery(m request.Message, name string) {
	hasWaited := r.clientNamed != nil && r.clientNamed.queryAwaitsParse
	switch {
	case hasWaited && r.Backend.Statements().Asked():
		r.WaitForAnswers()
	case hasWaited:
		r.clientNamed.queryAwaitsParse = false
		if r.Server.SkipsUntilSync() {
			r.BeginEdit()
			r.EditedOutput = wire.AppendSync(r.EditedOutput)
			r.Server.NoteSent(wire.MsgSync)
			r.OmitBytes(m.Len())
			r.MessageIsRecorded = true
			r.Session.DropUnnamedStatement()
		}
	case !r.CanReplaceQuery() || !r.canPrepareUnderClientName(name):
	case !r.Server.AllAnswered(): // An earlier message's error must not be mistaken for an error of the copy.
		r.FlushAndWait()
	default:
		r.prepareUnderClientName(name)
		r.EditedOutput = r.Backend.Statements().DescribeUnderClientName(r.EditedOutput, name)
		r.clientNamed.queryAwaitsParse = true
		r.FlushAndWait()
	}
}

// addExecuteTargetEffects handles SQL's EXECUTE of a statement that the client's driver has prepared with a Parse. It adds that statement's
// side effects to r.SideEffects.
func (r *ChunkForwarder) addExecuteTargetEffects(name string) {
	if r.clientNamed == nil || !r.Session.PreparedNames.CanPrepareUnderClientName(name) {
		return
	}
	outer := r.SideEffects
	r.lookUpBindSideEffects([]byte(name))
	r.SideEffects.Merge(outer)
	r.SideEffects.Flags |= catalog.FlagsOfMentions(r.Session.PreparedNames.Facts([]byte(name)).Traits)
}

// noteExecuteTarget records what SQL's EXECUTE does to the session, if it runs a statement that the client's driver has prepared with a
// Parse. It is called only when the EXECUTE is sent. If a change of settings were recorded while a Bind still waits, it would invalidate
// the very Parse that the Bind waits for.
func (r *ChunkForwarder) noteExecuteTarget(name string) {
	if !r.Session.PreparedNames.CanPrepareUnderClientName(name) {
		return
	}
	if report := r.Session.PreparedNames.Facts([]byte(name)).Session; report != nil {
		unknownValue := func(int) []byte { return nil }
		r.NoteSessionEffects(report.WithBoundParams(unknownValue), &r.SideEffects)
	}
}
