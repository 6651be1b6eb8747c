package relay

import (
	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// currval() and lastval() answer from the server connection. So no statement that may call them runs on a connection that has another
// client's values, or older ones of this client (docs/dev/decisions/0041-sequences.md).

// HasForeignSequenceValues reports whether currval() or lastval() could return such a value.
func (l *Lease) HasForeignSequenceValues() bool {
	return l.Backend.ResidueForRequest().Has(backend.SequenceValues)
}

// mayReadForeignSequenceValue reports whether the next statement could get another client's value, and so must be refused. It also
// notes that this client asks for values, so that its next lease begins without foreign ones.
func (r *Pass) mayReadForeignSequenceValue() bool {
	if r.Reach.Does&catalog.ReadsSequences == 0 || !r.HasForeignSequenceValues() {
		return false
	}
	r.noteSequenceUse(sqltext.Facts{}, &catalog.Reach{Does: catalog.ReadsSequences})
	return true
}

// noteSequenceUse notes a statement that is being sent and may call nextval(), currval() or lastval().
func (l *Lease) noteSequenceUse(facts sqltext.Facts, reach *catalog.Reach) {
	readsValue := reach.Does&catalog.ReadsSequences != 0
	definesReader := facts.Is(sqltext.Defines) && facts.May(sqltext.Sequences)
	if (readsValue || definesReader) && l.Route.Catalog != nil {
		l.Route.Catalog.NumbersAsked.Store(true)
	}
	switch {
	case facts.May(sqltext.Sequences) || readsValue && reach.Sequence == 0:
		l.recruiter.UsesSequence(SequenceUse{AsksForValue: true, ReturnsValue: facts.Kind == sqltext.Select, DefinesReader: definesReader})
	case reach.Sequence != 0:
		l.recruiter.UsesSequence(SequenceUse{Source: reach.Sequence})
	}
}

// SequenceUse describes such a statement.
type SequenceUse struct {
	// AsksForValue says that it wants the value of an earlier nextval(). ReturnsValue says that the client then has that value.
	AsksForValue, ReturnsValue bool
	// DefinesReader says that it is DDL for something that will ask, such as a default.
	DefinesReader bool
	// Source stands for the table or function through which any other statement calls nextval().
	Source uint32
}
