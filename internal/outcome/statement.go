package outcome

import (
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// Class is what a statement means for the transaction that it runs in.
type Class uint8

// The classes.
const (
	// Opaque may do anything, such as commit one transaction and begin the next.
	Opaque Class = iota
	// Harmless changes no data and runs no code: SHOW, SET and the empty query.
	Harmless
	// Read is one SELECT that seems to write nothing.
	Read
	// Utility seems to write nothing either, but that cannot be proved later: SAVEPOINT, FETCH and the like.
	Utility
	// Write may write, and does the same inside a transaction block as outside.
	Write
	// OtherWrite may write too. Outside a transaction block it may commit by itself, as CALL and VACUUM do. Inside one, no receipt may
	// follow it directly: COPY would take that for data, and after LOCK it would take the transaction's snapshot too early.
	OtherWrite
	Begin
	// BeginAndMore is a Query in which other statements follow the BEGIN.
	BeginAndMore
	Commit
	Rollback
)

// Risks are things that a statement may do, and that limit what a receipt proves.
type Risks uint8

// The risks.
const (
	// MayWrite says that the statement may change data.
	MayWrite Risks = 1 << iota
	// MayWorkAtCommit stands for what a commit does in a transaction that has no ID until then: NOTIFY, or a cursor WITH HOLD.
	MayWorkAtCommit
	// MayTakeID says that it may ask for a transaction ID without writing anything.
	MayTakeID
	// MayActOutside says that it may reach any code or foreign table of the database. The inquiry shows whether all of that is local.
	MayActOutside
	// ActsOutside says that it reaches something which is not known to be local, whatever the inquiry shows.
	ActsOutside
	// MaySetLevel says that it may change synchronous_commit. In a Transaction it lasts only until the next receipt.
	MaySetLevel

	allRisks = MayWrite | MayWorkAtCommit | MayTakeID | MayActOutside | ActsOutside | MaySetLevel
)

// Statement is what is known of the text of a Query or Parse. The zero value is a statement of which nothing is known.
type Statement struct {
	Class Class
	Risks Risks
	// Table is the target of an INSERT, UPDATE, DELETE or MERGE, if it is known.
	Table sqltext.TableName
	// MaySet says that it may change a setting such as search_path, and with it the meaning of later texts.
	MaySet bool
	// IsCommand says that a Write is no plain SELECT, INSERT or the like.
	IsCommand bool
}

// Code is what is known of the functions and triggers that a statement may run.
type Code struct {
	Does catalog.Effects
	// IsKnown says that Does comes from a catalog of the database, and IsCurrent that this catalog is trusted.
	IsKnown, IsCurrent bool
	// HasUnknownExtension is that of the catalog.
	HasUnknownExtension bool
}

// Describe sums up a text. To take a write for a read is no danger: it gets no receipt, and its outcome stays unknown.
func Describe(text sqltext.Changes, facts sqltext.Facts, code Code) Statement {
	switch facts.Kind {
	case sqltext.Opaque:
		return Statement{}
	case sqltext.Begin:
		return Statement{Class: Begin, Risks: levelRisk(text, facts), MaySet: facts.Statements > 1}
	case sqltext.Commit:
		return Statement{Class: Commit}
	case sqltext.Rollback:
		return Statement{Class: Rollback}
	case sqltext.Empty, sqltext.Show, sqltext.Set:
		if facts.May(sqltext.Clears) { // DISCARD ALL commits at once
			return Statement{Class: Utility}
		}
		return Statement{Class: Harmless, Risks: levelRisk(text, facts), MaySet: facts.Kind == sqltext.Set}
	}
	s := Statement{Risks: risksOf(text, facts, code)}
	mayWrite := s.Risks&MayWrite != 0
	switch {
	case facts.Kind == sqltext.Opens:
		s.Class = BeginAndMore
	case !mayWrite && facts.Kind == sqltext.Select:
		s.Class = Read
	case !mayWrite:
		s.Class = Utility
	case facts.Is(sqltext.Plain), text.IsTransactional:
		s.Class = Write
		s.Table = text.Table
		s.IsCommand = !facts.Is(sqltext.Plain)
	default:
		s.Class = OtherWrite
	}
	return s
}

func risksOf(text sqltext.Changes, facts sqltext.Facts, code Code) (risks Risks) {
	if !text.IsRead {
		return allRisks
	}
	mayWrite := text.MayWrite
	if code.IsKnown { // the catalog knows better than the text what a call does
		mayWrite = text.ShowsWrite || code.Does.MayWrite()
	}
	if mayWrite {
		risks |= MayWrite
	}
	// EXECUTE and FETCH run what another statement has defined, and ROLLBACK TO may revive a transaction that was taken for ended.
	runsUnknownCode := !code.IsCurrent || facts.Is(sqltext.Borrows|sqltext.Rewinds) || facts.May(sqltext.Hidden)
	if runsUnknownCode || code.Does.MayActOutside() {
		risks |= MayActOutside | MayWorkAtCommit
	}
	if code.Does.ActsOutside() || code.HasUnknownExtension {
		risks |= ActsOutside
	}
	if code.Does&catalog.Replaceable != 0 || !facts.Is(sqltext.Plain) || text.NamesNotify {
		risks |= MayWorkAtCommit
	}
	if text.NamesTransactionID {
		risks |= MayTakeID
	}
	return risks | levelRisk(text, facts)
}

// levelRisk also counts RESET ALL, and ROLLBACK TO, which undoes a SET.
func levelRisk(text sqltext.Changes, facts sqltext.Facts) Risks {
	if text.MayNameCommitLevel || facts.Is(sqltext.Restores|sqltext.Rewinds) {
		return MaySetLevel
	}
	return 0
}
