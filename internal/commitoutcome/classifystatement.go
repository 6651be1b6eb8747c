package commitoutcome

import (
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// StatementClass says how a statement affects the transaction that it runs in.
type StatementClass uint8

// The classes.
const (
	// ClassUnknown may do anything, such as commit one transaction and begin the next.
	ClassUnknown StatementClass = iota
	// ClassShowOrSet changes no data and runs no code: SHOW, SET and the empty query.
	ClassShowOrSet
	// ClassRead is one SELECT that seems to write nothing.
	ClassRead
	// ClassUtility is a statement such as SAVEPOINT or FETCH. It seems to write nothing, but unlike for ClassRead that cannot be proved
	// later.
	ClassUtility
	// ClassWrite may write, and behaves the same inside a transaction block as outside.
	ClassWrite
	// ClassSpecialWrite may write, and needs more care than ClassWrite. Outside a transaction block it may commit by itself, as CALL and
	// VACUUM do. Inside a block, no receipt query may follow it directly. COPY would take the query for data, and after LOCK the query
	// would take the transaction's snapshot too early.
	ClassSpecialWrite
	ClassBegin
	// ClassBeginAndMore is a Query in which other statements follow the BEGIN.
	ClassBeginAndMore
	ClassCommit
	ClassRollback
)

// ReceiptRisks are things that a statement may do, and that limit what a receipt proves.
type ReceiptRisks uint8

// The risks.
const (
	// MayWrite says that the statement may change data.
	MayWrite ReceiptRisks = 1 << iota
	// MayWorkAtCommit says that the commit may have work to do even if the transaction has no ID until then, as after NOTIFY or with a
	// cursor WITH HOLD.
	MayWorkAtCommit
	// MayAssignXID says that the statement may request a transaction ID without writing anything.
	MayAssignXID
	// MayReachExternalCode says that the statement may use any code or foreign table of the database. The status query shows whether any of
	// those can act outside the transaction.
	MayReachExternalCode
	// HasExternalEffects says that the statement runs something that is not known to stay inside the transaction, whatever the status query
	// shows.
	HasExternalEffects
	// MaySetSyncCommit says that the statement may change synchronous_commit. In OpenTxnFacts.Risks, the next receipt clears this flag.
	MaySetSyncCommit

	allRisks = MayWrite | MayWorkAtCommit | MayAssignXID | MayReachExternalCode | HasExternalEffects | MaySetSyncCommit
)

// Statement is what is known of the text of a Query or Parse. The zero value is a statement of which nothing is known.
type Statement struct {
	Class StatementClass
	Risks ReceiptRisks
	// Table is the target of an INSERT, UPDATE, DELETE or MERGE, if it is known.
	Table sqltext.TableName
	// MayChangeSettings says that a statement of ClassShowOrSet or ClassBegin may change a setting such as search_path, and with it the
	// meaning of later statements. It is not set for the other classes.
	MayChangeSettings bool
	// IsNonDMLWrite says that a statement of ClassWrite is not a plain SELECT, INSERT or other single DML statement.
	IsNonDMLWrite bool
}

// CalledCode is what is known of the functions and triggers that a statement may run.
type CalledCode struct {
	Effects catalog.EffectFlags
	// IsFromCatalog says that Effects comes from a catalog of the database, and IsCatalogCurrent that this catalog is trusted.
	IsFromCatalog, IsCatalogCurrent bool
	// HasUnknownExtension is the result of catalog.Catalog.HasUnknownExtension.
	HasUnknownExtension bool
}

// ClassifyStatement derives the class and the risks of a statement from the analysis of its text. Mistaking a write for a read is safe: the
// write gets no receipt, and its outcome stays unknown.
func ClassifyStatement(text sqltext.WriteFacts, facts sqltext.Facts, code CalledCode) Statement {
	switch facts.Kind {
	case sqltext.KindUnknown:
		return Statement{}
	case sqltext.KindBegin:
		return Statement{Class: ClassBegin, Risks: syncCommitRisk(text, facts), MayChangeSettings: facts.StatementCount > 1}
	case sqltext.KindCommit:
		return Statement{Class: ClassCommit}
	case sqltext.KindRollback:
		return Statement{Class: ClassRollback}
	case sqltext.KindEmpty, sqltext.KindShow, sqltext.KindSet:
		if facts.MayAffectSession(sqltext.DeallocatesAll) { // DISCARD ALL commits at once
			return Statement{Class: ClassUtility}
		}
		return Statement{Class: ClassShowOrSet, Risks: syncCommitRisk(text, facts), MayChangeSettings: facts.Kind == sqltext.KindSet}
	}
	s := Statement{Risks: risksOf(text, facts, code)}
	mayWrite := s.Risks&MayWrite != 0
	switch {
	case facts.Kind == sqltext.KindBeginAndMore:
		s.Class = ClassBeginAndMore
	case !mayWrite && facts.Kind == sqltext.KindSelect:
		s.Class = ClassRead
	case !mayWrite:
		s.Class = ClassUtility
	case facts.Has(sqltext.SingleDML), text.IsSameInTxnBlock:
		s.Class = ClassWrite
		s.Table = text.TargetTable
		s.IsNonDMLWrite = !facts.Has(sqltext.SingleDML)
	default:
		s.Class = ClassSpecialWrite
	}
	return s
}

func risksOf(text sqltext.WriteFacts, facts sqltext.Facts, code CalledCode) (risks ReceiptRisks) {
	if !text.IsAnalyzed {
		return allRisks
	}
	mayWrite := text.MayWrite
	if code.IsFromCatalog { // the catalog knows better than the text what a call does
		mayWrite = text.MayWriteDirectly || code.Effects.MayWrite()
	}
	if mayWrite {
		risks |= MayWrite
	}
	// EXECUTE and FETCH run what another statement has defined, and ROLLBACK TO may revive a transaction that was taken for ended.
	runsUnknownCode := !code.IsCatalogCurrent || facts.Has(sqltext.FetchOrExecute|sqltext.RollsBackToSavepoint) || facts.MayAffectSession(sqltext.RunsUnseenCode)
	if runsUnknownCode || code.Effects.MaySurviveRollback() {
		risks |= MayReachExternalCode | MayWorkAtCommit
	}
	if code.Effects.HasExternalEffect() || code.HasUnknownExtension {
		risks |= HasExternalEffects
	}
	if code.Effects&catalog.CallsUserFunction != 0 || !facts.Has(sqltext.SingleDML) || text.MentionsNotify {
		risks |= MayWorkAtCommit
	}
	if text.MentionsTransactionID {
		risks |= MayAssignXID
	}
	return risks | syncCommitRisk(text, facts)
}

// syncCommitRisk returns MaySetSyncCommit if a statement may change synchronous_commit, and otherwise 0. That includes RESET ALL, and
// ROLLBACK TO, which undoes a SET.
func syncCommitRisk(text sqltext.WriteFacts, facts sqltext.Facts) ReceiptRisks {
	if text.MentionsSyncCommit || facts.Has(sqltext.RestoresLoginSettings|sqltext.RollsBackToSavepoint) {
		return MaySetSyncCommit
	}
	return 0
}
