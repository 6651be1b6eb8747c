package relay

import (
	"fencepost/actors/backend/serversession"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// currval() and lastval() return values that the server connection remembers. A statement that may call them must therefore not run on a
// connection that has another client's values, or outdated values of this client (docs/dev/decisions/0041-sequences.md).

// HasStaleSequenceValues reports whether currval() or lastval() on this connection could return another client's value, or an outdated
// value of this client.
func (l *Lease) HasStaleSequenceValues() bool {
	return l.Backend.LeftoversAfterPrelude().Has(serversession.SequenceValues)
}

// mayReadStaleSequenceValue reports whether the next statement could read a stale sequence value, and so must be refused. In that case it
// also records that the client reads sequence values, so that its next lease begins without other clients' values.
func (r *ChunkForwarder) mayReadStaleSequenceValue() bool {
	if r.SideEffects.Flags&catalog.ReadsCurrval == 0 || !r.HasStaleSequenceValues() {
		return false
	}
	r.noteSequenceUse(sqltext.Facts{}, &catalog.SideEffects{Flags: catalog.ReadsCurrval})
	return true
}

// noteSequenceUse notes a statement that is being sent and may call nextval(), currval() or lastval().
func (l *Lease) noteSequenceUse(facts sqltext.Facts, effects *catalog.SideEffects) {
	readsValue := effects.Flags&catalog.ReadsCurrval != 0
	definesReader := facts.Has(sqltext.MayChangeCatalog) && facts.MayAffectSession(sqltext.ReadsCurrval)
	if (readsValue || definesReader) && l.Route.CatalogWatch != nil {
		l.Route.CatalogWatch.CurrvalUsed.Store(true)
	}
	switch {
	case facts.MayAffectSession(sqltext.ReadsCurrval) || readsValue && effects.SequenceKey == 0:
		l.activator.OnSequenceUse(SequenceUse{CallsCurrval: true, ReturnsCurrval: facts.Kind == sqltext.KindSelect, DefinesCurrvalCaller: definesReader})
	case effects.SequenceKey != 0:
		l.activator.OnSequenceUse(SequenceUse{NextvalSourceID: effects.SequenceKey})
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
}
