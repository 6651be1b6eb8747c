package relay

import (
	"fencepost/actors/backend/serversession"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// currval() and lastval() return values that the server connection remembers. A statement that may call them must therefore not run on a
// connection that has another client's values, or outdated values of this client (docs/dev/decisions/0041-sequences.md).
//
// DISCARD SEQUENCES removes these values, but also the client's own, and wastes the numbers that sequences have cached. Where there are such
// numbers, it is put off until a statement needs it (docs/dev/decisions/0145-values-that-only-some-clients-read.md).

// mayReadSequenceValues are the effects of code that may call currval() or lastval().
const mayReadSequenceValues = catalog.ReadsCurrval | catalog.RunsOpaqueCode

// sequenceCalls records what a lease has done with sequences.
type sequenceCalls struct {
	hasCalledNextval, mayHaveRead bool
	// followsDiscard is set if the present statement cannot run unless a DISCARD SEQUENCES that is still unanswered has succeeded.
	followsDiscard bool
	// hasDiscardInBatch is set once a DISCARD SEQUENCES was added to the batch with the number discardBatch.
	hasDiscardInBatch bool
	discardBatch      uint32
	// insert is nil until an INSERT has run among other clients' values.
	insert *insertAmongOthers
}

// HasStaleSequenceValues reports whether currval() or lastval() on this connection could return another client's value, or an outdated
// value of this client.
func (l *Lease) HasStaleSequenceValues() bool {
	return l.Backend.LeftoversAfterPrelude().Has(serversession.SequenceValues)
}

// NeedsSequenceDiscard reports whether stale sequence values must be discarded before SQL with these effects. That is so if it may read them,
// and also if the client will probably read the value of its nextval(), which a later discard would remove.
func (l *Lease) NeedsSequenceDiscard(effects *catalog.SideEffects) bool {
	if effects.Flags&mayReadSequenceValues != 0 {
		return true
	}
	watch := l.Route.CatalogWatch
	if effects.SequenceKey == 0 || l.sequences.hasCalledNextval || watch == nil {
		return false
	}
	known := l.CurrentCatalog()
	return known.MayHaveCachedSequences() && l.DatabaseUsesLastval(known) && watch.SequenceDiscards.IsAdvised(effects.SequenceKey)
}

// DatabaseUsesLastval reports whether a call of currval() or lastval() has been seen in a client's statement or in the database's catalog.
func (l *Lease) DatabaseUsesLastval(known CatalogSnapshot) bool {
	return l.Route.CatalogWatch != nil && l.Route.CatalogWatch.CurrvalUsed.Load() || known.UnionOfAllEffects().Flags&catalog.ReadsCurrval != 0
}

// hideStaleSequenceValues discards stale sequence values in front of the present Query, Bind or FunctionCall, if its statement needs that.
// It may make the message wait instead. It returns an error if the statement may read the values, and they cannot be discarded.
func (r *ChunkForwarder) hideStaleSequenceValues(facts sqltext.Facts) *pgerr.Error {
	calls, server, effects := &r.sequences, r.Server, &r.SideEffects
	isBind := r.message.Type == wire.MsgBind
	calls.followsDiscard = isBind && calls.hasDiscardInBatch && calls.discardBatch == server.BatchNumber() && server.NeedsSync()
	willNotRun := server.SkipsUntilSync() || server.CopyingIn()
	if calls.followsDiscard || !r.HasStaleSequenceValues() || willNotRun {
		return nil
	}
	if !r.NeedsSequenceDiscard(effects) || r.readsValueOfOwnInsert() {
		return nil
	}
	needsOwnValue := calls.hasCalledNextval && effects.Flags&catalog.ReadsCurrval != 0 && effects.SequenceKey == 0
	switch {
	case server.CannotMatchAnswers():
	case server.OwesReadyForQuery() && r.message.Type != wire.MsgFunctionCall:
		r.WaitForAnswers() // An earlier request may end the transaction, or have a discard of its own.
		return nil
	case server.TxStatus() == wire.TxFailed && !isBind && facts.StatementCount == 1:
		return nil // The server does not run the statement.
	case needsOwnValue:
	case isBind:
		r.BeginEdit()
		r.EditedOutput = r.Backend.AppendDiscardSequencesInBatch(r.EditedOutput)
		calls.hasDiscardInBatch = true
		calls.discardBatch = server.BatchNumber()
		calls.followsDiscard = true
		return nil
	case server.IsBetweenRequests() && server.TxStatus() == wire.TxOpen && !r.mustPrecedeSnapshot(facts):
		r.BeginEdit()
		r.EditedOutput = r.Backend.AppendDiscardSequencesRequest(r.EditedOutput)
		calls.followsDiscard = true
		return nil
	}
	if effects.Flags&mayReadSequenceValues == 0 {
		return nil
	}
	r.noteSequenceUse(sqltext.Facts{}, &catalog.SideEffects{Flags: catalog.ReadsCurrval})
	return pgerr.NumbersNotKept()
}

// mustPrecedeSnapshot reports whether the present message is a Query of several statements that begins with LOCK or SET TRANSACTION. A
// DISCARD in front of it would take the transaction's snapshot too early.
func (r *ChunkForwarder) mustPrecedeSnapshot(facts sqltext.Facts) bool {
	if r.message.Type != wire.MsgQuery || facts.StatementCount == 1 {
		return false
	}
	l := sqltext.NewLexer(r.message.Body)
	first := l.Next()
	return l.Is(first, "lock") || l.Is(first, "set") && l.Is(l.Next(), "transaction")
}

// noteSequenceUse notes a statement that is being sent and may call nextval(), currval() or lastval().
func (l *Lease) noteSequenceUse(facts sqltext.Facts, effects *catalog.SideEffects) {
	readsValue := effects.Flags&catalog.ReadsCurrval != 0
	definesReader := facts.Has(sqltext.MayChangeCatalog) && facts.MayAffectSession(sqltext.ReadsCurrval)
	if (readsValue || definesReader) && l.Route.CatalogWatch != nil {
		l.Route.CatalogWatch.CurrvalUsed.Store(true)
	}
	l.noteOrderOfSequenceCalls(effects)
	switch {
	case facts.MayAffectSession(sqltext.ReadsCurrval) || readsValue && effects.SequenceKey == 0:
		l.activator.OnSequenceUse(SequenceUse{CallsCurrval: true, ReturnsCurrval: facts.Kind == sqltext.KindSelect, DefinesCurrvalCaller: definesReader})
	case effects.SequenceKey != 0:
		l.activator.OnSequenceUse(SequenceUse{NextvalSourceID: effects.SequenceKey, IsUnreadable: l.runsAmongOthersValues() && !l.followsInsert()})
	}
}

func (l *Lease) runsAmongOthersValues() bool {
	return l.HasStaleSequenceValues() && !l.sequences.followsDiscard
}

// noteOrderOfSequenceCalls learns which calls of nextval() are followed by a statement that may read the value.
func (l *Lease) noteOrderOfSequenceCalls(effects *catalog.SideEffects) {
	calls, session, watch := &l.sequences, l.Session, l.Route.CatalogWatch
	if watch == nil {
		return
	}
	if effects.Flags&catalog.ReadsCurrval != 0 || effects.Flags&catalog.RunsOpaqueCode != 0 && calls.hasCalledNextval {
		watch.SequenceDiscards.NoteNeeded(session.FirstNextvalSource, session.NextvalWasAmongOthers)
		session.NextvalWasAmongOthers = false
		session.AsksForSequenceValues = true
		calls.mayHaveRead = true
	}
	if effects.SequenceKey != 0 && !calls.hasCalledNextval {
		calls.hasCalledNextval = true
		session.FirstNextvalSource = effects.SequenceKey
		session.NextvalWasAmongOthers = l.runsAmongOthersValues()
	}
}

// noteUnreadSequenceValues is called at the end of a lease. It learns from a call of nextval() whose value was not read.
func (l *Lease) noteUnreadSequenceValues() {
	if l.sequences.mayHaveRead {
		return
	}
	l.Session.AsksForSequenceValues = false
	if l.sequences.hasCalledNextval {
		l.Route.CatalogWatch.SequenceDiscards.NoteNeedless(l.Session.FirstNextvalSource)
	}
}

// SequenceUse describes a statement that may call nextval(), currval() or lastval().
type SequenceUse struct {
	// CallsCurrval is true if the statement calls currval() or lastval(). ReturnsCurrval is true if it also returns that value to the
	// client.
	CallsCurrval, ReturnsCurrval bool
	// DefinesCurrvalCaller is true if the statement is DDL for an object that will call currval() or lastval(), such as a column default.
	DefinesCurrvalCaller bool
	// NextvalSourceID identifies the table or function through which the statement calls nextval(). It is set only if CallsCurrval is
	// false.
	NextvalSourceID uint32
	// IsUnreadable is true if the value of that call cannot be told from stale sequence values, so that it cannot be read later.
	IsUnreadable bool
}
