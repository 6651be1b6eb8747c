package commitoutcome

import (
	"bytes"
	"time"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// TxnTracker follows the messages that a client sends on one server connection, and says which of them need a ReceiptExchange. It asks for
// an exchange only when it is certain which transaction is open. The zero value is ready.
type TxnTracker struct {
	transaction OpenTxnFacts
	reads       readLog
	inBlock     bool
	// isTxnStateKnown is set by BeginRequest, unless the transaction has failed. It is cleared when the client's request is complete, and
	// earlier by a message whose effect on the transaction is not known.
	isTxnStateKnown bool

	// The fields of this group describe the present request. If hasRun is set, last is the last statement that the request has run.
	last   Statement
	hasRun bool
	// hasNonCommitMessages is set if the request has messages whose answers Fencepost could not produce without a server.
	hasNonCommitMessages bool
	// hasUtility is set if one of the request's statements may be a COPY.
	hasUtility bool
	// hasFlushed is set once a Flush has followed one of the request's statements. wantsEarlyAnswer is set once another statement has
	// followed that Flush.
	hasFlushed, wantsEarlyAnswer bool

	// bound and portal are the statement and the portal name of the last Bind. They are valid while isBound is set, which says that the
	// portal has not run yet.
	bound   Statement
	portal  []byte
	isBound bool
	// hasUnknownPortals is set if the Execute of an earlier portal may do more than fetch further rows.
	hasUnknownPortals bool

	// receiptRequestedAt is when the pending receipt was requested. tableBeforeReceipt is the target table of the statement just before
	// that receipt.
	receiptRequestedAt time.Time
	tableBeforeReceipt sqltext.TableName
}

// Reset prepares the tracker for another client. It keeps the buffers.
func (f *TxnTracker) Reset() {
	*f = TxnTracker{reads: readLog{texts: f.reads.texts[:0]}, portal: f.portal[:0]}
}

// RetainedBytes is the number of bytes that Reset keeps.
func (f *TxnTracker) RetainedBytes() int { return cap(f.reads.texts) + cap(f.portal) }

// BeginRequest must be called when the server has answered everything. status is the transaction status in the server's last ReadyForQuery.
func (f *TxnTracker) BeginRequest(status byte) {
	f.endRequest()
	f.hasFlushed = false
	f.wantsEarlyAnswer = false
	switch {
	case status == wire.TxIdle:
		f.endTransaction()
		f.hasUnknownPortals = false
	case !f.inBlock:
		f.assumeUnknownTransaction(allRisks &^ (MayWrite | HasExternalEffects))
	}
	f.isTxnStateKnown = status != wire.TxFailed
}

// MarkStateUnknown stops the tracker from asking for receipts until the next BeginRequest. Call it for a message that the server may skip,
// or whose effect is not known for another reason.
func (f *TxnTracker) MarkStateUnknown() { f.isTxnStateKnown = false }

// MayHaveWritten reports whether the open transaction may have written.
func (f *TxnTracker) MayHaveWritten() bool { return f.transaction.Risks&MayWrite != 0 }

// ShouldAwaitEarlierRequests reports whether a request with this statement should wait until the server has answered all earlier requests.
// That is true of a COMMIT if the transaction may have written, and of a possible write unless the transaction is known to have changed a
// table.
func (f *TxnTracker) ShouldAwaitEarlierRequests(s Statement) bool {
	if s.Class == ClassCommit {
		return f.MayHaveWritten()
	}
	return s.Risks&MayWrite != 0 && !f.transaction.hasChangedTable()
}

// OnQuery records a Query. It returns where the receipt query must go among the client's messages, or NoExchange if no receipt is taken
// now.
func (f *TxnTracker) OnQuery(s Statement, text []byte) (form ReceiptPlacement) {
	f.noteRisks(s, text)
	switch {
	case !f.isTxnStateKnown:
	case s.Class == ClassCommit:
		form = f.commitPlacement(HoldCommitQuery)
	case s.Class == ClassWrite && !f.inBlock && !sqltext.MayFireRewriteRule(text) && sqltext.IsOneStatementWithoutParams(text):
		form = QueryAsExtended
	case s.Class == ClassWrite && !f.inBlock:
		form = WrapQueryInTxn
	case s.Class == ClassWrite && f.transaction.needsReceipt():
		form = ReceiptAfterQuery
	}
	f.applyStatement(s, form)
	f.tableBeforeReceipt = s.Table
	f.endRequestAfter(form)
	return form
}

// OnParseOrDescribe records a Parse or a Describe. isCommit says that the message is the Parse of a COMMIT, or the Describe of a portal for
// which IsCommitPortal is true.
func (f *TxnTracker) OnParseOrDescribe(isCommit bool) {
	f.hasNonCommitMessages = f.hasNonCommitMessages || !isCommit
}

// OnBind records a Bind. The server can already run functions during a Bind, so the statement's risks count from here on.
func (f *TxnTracker) OnBind(portal []byte, s Statement, text []byte) {
	f.dropPortal()
	f.noteRisks(s, text)
	f.OnParseOrDescribe(s.Class == ClassCommit)
	f.bound = s
	f.portal = append(f.portal[:0], portal...)
	f.isBound = true
	// The server may skip the Execute that follows, and a named portal would then still be there.
	if controlsTransaction := s.Class == ClassUnknown || s.Class >= ClassBegin; controlsTransaction && len(portal) > 0 {
		f.hasUnknownPortals = true
	}
}

// IsCommitPortal reports whether portal was just bound to a COMMIT, and has not run yet.
func (f *TxnTracker) IsCommitPortal(portal []byte) bool {
	return f.isLastBound(portal) && f.bound.Class == ClassCommit
}

// CommitShouldAwaitAnswers reports whether the Execute of a COMMIT should wait until the server has answered all earlier messages. That is
// so if the transaction may have written, and one of the request's statements may be a COPY.
func (f *TxnTracker) CommitShouldAwaitAnswers() bool {
	return f.hasUtility && f.MayHaveWritten()
}

// OnExecute records an Execute. It returns where the receipt query must go among the client's messages, or NoExchange if no receipt is
// taken now.
func (f *TxnTracker) OnExecute(portal []byte) (form ReceiptPlacement) {
	f.wantsEarlyAnswer = f.hasFlushed
	s := f.bound
	switch {
	case f.isLastBound(portal):
		f.isBound = false
	case f.hasUnknownPortals:
		s = Statement{}
	default: // the Execute fetches further rows of a statement whose risks are already recorded
		s = Statement{Class: ClassRead}
		f.transaction.ReceiptCoversAllWrites = false
		f.hasNonCommitMessages = true
	}
	if s.Class == ClassCommit && f.isTxnStateKnown {
		form = f.commitPlacement(HoldCommitExecute)
	}
	f.tableBeforeReceipt = f.last.Table
	f.applyStatement(s, form)
	return form
}

// Flush records that the client has sent a Flush.
func (f *TxnTracker) Flush() { f.hasFlushed = f.hasRun }

// ClientMayAwaitFlush reports whether the client may be waiting for the result of one statement while the next one runs.
func (f *TxnTracker) ClientMayAwaitFlush() bool { return f.wantsEarlyAnswer }

// OnSync records a Sync. It returns where the receipt query must go among the client's messages, or NoExchange if no receipt is taken now.
func (f *TxnTracker) OnSync() (form ReceiptPlacement) {
	switch {
	case !f.isTxnStateKnown, !f.hasRun, !f.transaction.needsReceipt():
	case !f.inBlock:
		form = HoldSync
	case f.last.Class == ClassWrite && !f.hasUtility:
		form = ReceiptBeforeSync
	}
	f.tableBeforeReceipt = f.last.Table
	f.endRequestAfter(form)
	return form
}

func (f *TxnTracker) commitPlacement(holding ReceiptPlacement) ReceiptPlacement {
	switch {
	case !f.inBlock:
		return NoExchange
	case !f.transaction.needsReceiptBeforeCommit() && !f.hasNonCommitMessages:
		return CommitWithoutReceipt
	case f.MayHaveWritten():
		return holding
	}
	return NoExchange
}

func (f *TxnTracker) noteRisks(s Statement, text []byte) {
	t := &f.transaction
	t.Risks |= s.Risks
	t.hasNewWrite = t.hasNewWrite || s.Risks&MayWrite != 0
	switch s.Class {
	case ClassShowOrSet, ClassBegin, ClassCommit, ClassRollback:
		f.reads.isIncomplete = f.reads.isIncomplete || s.MayChangeSettings
		return
	case ClassRead:
		f.reads.add(text)
	case ClassUnknown:
		t.Risks = allRisks
		f.reads.isIncomplete = true
	default:
		f.reads.isIncomplete = true
	}
	t.ReceiptCoversAllWrites = false
}

// applyStatement notes what a statement does to the transaction block.
func (f *TxnTracker) applyStatement(s Statement, form ReceiptPlacement) {
	f.last = s
	f.hasRun = true
	switch s.Class {
	case ClassBegin, ClassBeginAndMore:
		f.inBlock = true
	case ClassCommit, ClassRollback:
		if form == NoExchange { // otherwise OnExchangeEnd does this, when the outcome is known
			f.endTransaction()
			f.isTxnStateKnown = false
		}
	case ClassWrite:
		// Outside a transaction block an extension may commit a command at once, as TimescaleDB does for a continuous aggregate.
		if s.IsNonDMLWrite && !f.inBlock && form != WrapQueryInTxn {
			f.transaction.Risks |= MayReachExternalCode | HasExternalEffects
		}
	case ClassUtility, ClassSpecialWrite:
		f.hasUtility = true
		f.isTxnStateKnown = f.isTxnStateKnown && f.inBlock
	case ClassUnknown:
		f.assumeUnknownTransaction(allRisks)
		f.isTxnStateKnown = false
	}
}

// SetReceiptRequestTime notes the time at which an exchange begins.
func (f *TxnTracker) SetReceiptRequestTime(now time.Time) { f.receiptRequestedAt = now }

// OnExchangeEnd records the result of an exchange. Call it when the exchange has ended, or when its connection is lost.
func (f *TxnTracker) OnExchangeEnd(x *ReceiptExchange) {
	t := &f.transaction
	receipt, hasReceipt := x.Receipt()
	switch {
	case x.Placement().Commits() && !x.InProgress():
		f.endTransaction()
		f.last = Statement{}
		f.isTxnStateKnown = f.isTxnStateKnown && !x.HasFailed()
	case hasReceipt:
		t.Receipt = receipt
		t.ReceiptRequestedAt = f.receiptRequestedAt
		t.ReceiptCoversAllWrites = true
		t.hasNewWrite = false
		t.Risks &^= MaySetSyncCommit
		if receipt.FollowsRowChange && receipt.XID == 0 { // the rows were not on this server
			t.Risks |= MayReachExternalCode | MayWorkAtCommit
		}
		if receipt.FollowsRowChange && receipt.XID != 0 && !t.hasChangedTable() {
			t.ChangedTable = f.tableBeforeReceipt
		}
	}
}

// Transaction returns what is known of the open transaction.
func (f *TxnTracker) Transaction() OpenTxnFacts { return f.transaction }

// TextsOfReads returns the texts of the reads that the transaction has run. areAll is true only if none is missing, and the transaction has
// run nothing else except statements such as BEGIN and SHOW.
func (f *TxnTracker) TextsOfReads() (texts [][]byte, areAll bool) {
	return f.reads.all(), !f.reads.isIncomplete
}

// HasWriteAwaitingSync reports whether the client has sent a write outside a transaction block, and that write cannot commit until the
// client sends Sync.
func (f *TxnTracker) HasWriteAwaitingSync() bool {
	return f.isTxnStateKnown && !f.inBlock && f.transaction.hasNewWrite
}

func (f *TxnTracker) isLastBound(portal []byte) bool {
	return f.isBound && bytes.Equal(portal, f.portal)
}

func (f *TxnTracker) dropPortal() {
	if f.isBound && f.bound.Class != ClassRead {
		f.hasUnknownPortals = true
	}
	f.isBound = false
}

func (f *TxnTracker) endRequestAfter(form ReceiptPlacement) {
	f.endRequest()
	if !f.inBlock && form == NoExchange {
		f.endTransaction()
	}
}

func (f *TxnTracker) endRequest() {
	f.dropPortal()
	f.isTxnStateKnown = false
	f.last = Statement{}
	f.hasRun = false
	f.hasNonCommitMessages = false
	f.hasUtility = false
}

func (f *TxnTracker) endTransaction() {
	f.inBlock = false
	f.transaction = OpenTxnFacts{}
	f.reads = readLog{texts: f.reads.texts[:0]}
}

// assumeUnknownTransaction replaces the tracked transaction by an open one with the given risks. It is called when the open transaction may
// not be the one that was tracked so far.
func (f *TxnTracker) assumeUnknownTransaction(risks ReceiptRisks) {
	f.inBlock = true
	f.transaction = OpenTxnFacts{Risks: risks, hasNewWrite: risks&MayWrite != 0}
	f.reads.isIncomplete = true
}
