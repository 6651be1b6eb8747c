package relay

import (
	"bytes"
	"encoding/binary"

	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// listsPreparedStatements reports whether a statement may read pg_prepared_statements. r.SideEffects must be set for the statement.
func (r *ChunkForwarder) listsPreparedStatements(facts sqltext.Facts) bool {
	return facts.Has(sqltext.ListsPreparedStatements) || r.SideEffects.Flags&catalog.ListsPreparedStatements != 0
}

// showOwnStatements makes pg_prepared_statements show the client's statements under the client's names, for the present Query or Bind. It
// closes the statements of other clients, because their texts contain those clients' constants and settings. It may make the message wait
// instead. A returned error ends the session.
func (r *ChunkForwarder) showOwnStatements(facts sqltext.Facts) *pgerr.Error {
	if r.MessageIsRecorded || r.Server.SkipsUntilSync() || r.Server.CopyingIn() {
		return nil // The server does not run the message.
	}
	names, statements := r.Session.EnsurePreparedNames(r.LoopState), r.Backend.Statements()
	if r.nameIsUncertain() {
		return r.errorIfTrackIsLost()
	}
	if r.message.Type == wire.MsgQuery && names.Len() > 0 {
		r.addClientNamedStatements()
		if !r.clientNamed.precedesQuery && !r.Server.AllAnswered() { // An earlier message's error must not be mistaken for one of ours.
			r.FlushAndWait()
			return nil
		}
		r.clientNamed.precedesQuery = true
	}
	text, bind := r.presentStatement()
	listing := sqltext.StatementListing{ReadsDefinitions: true}
	if facts.Has(sqltext.ListsPreparedStatements) {
		listing = sqltext.AnalyzeStatementListing(text)
	}
	r.BeginEdit()
	if listing.LooksUpName { // The shared statements do not match, and closing them would cost a round trip at their next use.
		r.EditedOutput = names.CloseOtherClients(r.EditedOutput, statements)
	} else {
		r.EditedOutput = names.CloseAllBut(r.EditedOutput, statements, bind.Statement)
	}
	for _, name := range r.Backend.Guard.TakePreparedNames() { // A direct connection would not show these either.
		r.EditedOutput = statements.CloseInternal(r.EditedOutput, name)
	}

	// The Parse of a copy takes locks and a snapshot, and fails if a table is gone. So a placeholder stands in wherever the name is enough.
	// Among several statements, the first may also be one that must precede the snapshot.
	needsCopies := listing.ReadsDefinitions && facts.StatementCount == 1
	for _, name := range names.Sorted() {
		isRead := !listing.LooksUpName || mentionsValue(text, r.message.Body, name)
		switch {
		case needsCopies && isRead && names.CanPrepareUnderClientName(name):
			r.prepareUnderClientName(name)
		case names.CanHavePlaceholder(name) && name != facts.ExecutedName():
			r.preparePlaceholder(name)
		}
	}
	return nil
}

// mentionsValue reports whether a statement's text has the value as a constant, or the body of its Bind has it as a parameter.
func mentionsValue(text, body []byte, value string) bool {
	parameter := append(binary.BigEndian.AppendUint32(nil, uint32(len(value))), value...)
	return bytes.Contains(text, []byte("'"+value+"'")) || bytes.Contains(body, parameter)
}
