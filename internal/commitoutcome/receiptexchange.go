package commitoutcome

import (
	"bytes"
	"slices"

	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// MaxHeldAnswerBytes bounds the answers that a ReceiptExchange holds back from the client. Longer answers are passed on as they arrive.
const MaxHeldAnswerBytes = 64 << 10

// ReceiptExchange takes one receipt. It sits between the server's socket and all other code that follows the connection. That code sees
// only the client's messages, and the answers that those would have got without a receipt. A connection reuses one ReceiptExchange for all
// its receipts.
//
//	stepBegin -> stepClientRequest -> stepReceipt -> stepFinish -> stepDone
//
// A ReceiptPlacement may leave out some of these steps. An error skips the receipt, or turns the commit into a rollback.
type ReceiptExchange struct {
	placement      ReceiptPlacement
	step           exchangeStep
	receiptRequest *receiptMessages
	// endsWithReady is false for the Execute of a COMMIT that no Sync has followed yet.
	endsWithReady bool
	// pendingAnswers counts what the server must still answer before the next step: the messages of a batch or, in stepBegin, the
	// statements of beginWithoutSync.
	pendingAnswers int
	// heldRequest has the messages that are sent to the server once the receipt has arrived.
	heldRequest []byte
	// query keeps the client's Query under WrapQueryInTxn, until its first result arrives. mustResendOutsideTxn says that the server has
	// refused the Query in a transaction block, so that it must be sent again by itself.
	query                []byte
	mustResendOutsideTxn bool

	// answers has the messages that go to the client next. While isHolding is set, they wait for the end of the exchange, so that the
	// request is still unanswered if the connection is lost.
	answers   []byte
	isHolding bool
	// heldCompletion is the last CommandComplete, if any, and the messages that have followed it. It is held back even without isHolding,
	// because a client may take a CommandComplete as proof of the commit. tagLen is the length of that CommandComplete.
	heldCompletion []byte
	tagLen         int
	// heldRowDescription is a RowDescription that waits for the first row or the tag, if delaysRowDescription is set.
	heldRowDescription   []byte
	delaysRowDescription bool

	receipt     Receipt
	hasReceipt  bool
	changedRows bool
	mayCommit   bool
	hasFailed   bool
	problem     ReceiptProblem
}

// ReceiptProblem says why the server has given no receipt for statements that have succeeded.
type ReceiptProblem uint8

// The problems.
const (
	NoProblem ReceiptProblem = iota
	// ReceiptRefused says that the role may not call the receipt's functions. The transaction is unharmed.
	ReceiptRefused
	// ReceiptFailed says that the receipt query or the query for the timeouts has failed, and with it the transaction.
	ReceiptFailed
)

type exchangeStep uint8

const (
	stepDone          exchangeStep = iota
	stepBegin                      // the server is answering the injected BEGIN
	stepClientRequest              // the server is answering the client's statements
	stepReceipt                    // the server is answering the receipt query
	stepFinish                     // the server is answering the message that ends the request or the transaction
)

// ExchangeOptions tell ReceiptExchange.Begin what it must know about the client's request and the connection.
type ExchangeOptions struct {
	// HoldsAnswers lets the exchange hold back the answers until its end. It must not be set if the client has received a part of its
	// answer, or may be waiting for one after a Flush.
	HoldsAnswers bool
	// IsReceiptPrepared says that PrepareReceiptMessages was sent on the connection, and that nothing can have deallocated its statements
	// since.
	IsReceiptPrepared bool
	// FollowsUnsyncedMessages says that messages without a Sync precede the exchange. If those fail, the server must not meet a Sync that
	// the client has not sent.
	FollowsUnsyncedMessages bool
	// Timeouts is the value that ParseReceiptSupport has returned for the connection.
	Timeouts HeldCommitTCPTimeouts
}

// Begin starts an exchange, and appends to out the messages that the server gets in place of the client's message. The client's message is
// a Query, a Sync, or the Execute of a COMMIT together with its Sync if it has one.
func (x *ReceiptExchange) Begin(out []byte, form ReceiptPlacement, message []byte, o ExchangeOptions) []byte {
	*x = ReceiptExchange{
		placement:          form,
		step:               stepClientRequest,
		heldRequest:        x.heldRequest[:0],
		query:              x.query[:0],
		answers:            x.answers[:0],
		heldCompletion:     x.heldCompletion[:0],
		heldRowDescription: x.heldRowDescription[:0],
	}
	x.isHolding = o.HoldsAnswers
	mustAddNoSync := o.FollowsUnsyncedMessages && form.serverGetsQuery()
	x.receiptRequest = receiptMessagesFor(form, o.Timeouts, o.IsReceiptPrepared && !mustAddNoSync)
	for m := range wire.Messages(message) {
		x.endsWithReady = m.Type != wire.MsgExecute
	}
	switch form {
	case ReceiptAfterQuery:
		return append(append(out, message...), x.receiptRequest.request...)
	case ReceiptBeforeSync:
		return append(append(out, x.receiptRequest.batch...), message...)
	case QueryAsExtended:
		x.pendingAnswers = extendedQueryMessageCount
		x.delaysRowDescription = !sqltext.DescribesRowsBeforeRunning(message[wire.HeaderSize : len(message)-1])
		x.heldRequest = append(x.heldRequest, syncMessage...)
		out = appendQueryAsExtended(out, message)
		return append(append(out, x.receiptRequest.batch...), flushMessage...)
	case WrapQueryInTxn:
		x.step = stepBegin
		x.pendingAnswers = injectedBeginStatements
		x.query = append(x.query, message...)
		x.heldRequest = append(x.heldRequest, commitQuery...)
		out = append(out, beginWithoutSync...)
		return append(append(out, message...), x.receiptRequest.request...)
	}
	x.heldRequest = append(x.heldRequest, message...)
	if !x.endsWithReady {
		x.heldRequest = append(x.heldRequest, flushMessage...)
	}
	switch form {
	case CommitWithoutReceipt:
		return append(out, x.releaseHeldRequest()...)
	case HoldCommitQuery:
		x.step = stepReceipt
		return append(out, x.receiptRequest.request...)
	}
	return append(append(out, x.receiptRequest.batch...), flushMessage...)
}

// SetPendingAnswers must be called before the first HandleServerMessage of an exchange. Its argument is the number of the client's messages
// that the server has not answered yet, including those that were passed to Begin.
func (x *ReceiptExchange) SetPendingAnswers(unanswered int) {
	if x.placement.clientSentQuery() || x.step != stepClientRequest {
		return
	}
	x.pendingAnswers = unanswered - 1
	if x.placement == HoldCommitExecute && x.endsWithReady {
		x.pendingAnswers--
	}
	x.awaitReceiptIfNext()
}

// AbortAsSkipped ends an exchange whose messages the server skips because of an earlier error, or whose session the server ends. It returns
// the client's held messages that must still be sent to the server.
func (x *ReceiptExchange) AbortAsSkipped() (toServer []byte) {
	if x.step == stepClientRequest && !x.placement.clientSentQuery() {
		toServer = x.heldRequest
	}
	x.step = stepDone
	x.hasFailed = true
	return toServer
}

// ReleaseCommitEarly returns the client's messages that were held back until the receipt arrives, if they may be sent without it. Call it
// when the receipt cannot be read for now, because the transaction would keep its locks meanwhile. If the connection is then lost before
// the receipt arrives, the commit's outcome stays unknown.
func (x *ReceiptExchange) ReleaseCommitEarly() (toServer []byte) {
	if x.step != stepClientRequest && x.step != stepReceipt {
		return nil
	}
	toServer = x.heldRequest
	x.heldRequest = x.heldRequest[:0]
	x.mayCommit = x.placement.Commits()
	return toServer
}

// HandleServerMessage processes the server's next message, and returns the messages that must be sent to the server now. For a very long
// message, m has only the beginning, and a call of StopHoldingForLongMessage must follow.
func (x *ReceiptExchange) HandleServerMessage(m wire.Message) (toServer []byte) {
	switch {
	case m.Type == wire.MsgErrorResponse:
		toServer = x.handleError(m)
	case m.Type == wire.MsgNoticeResponse:
		x.handleNotice(m)
	case m.Type == wire.MsgParameterStatus && x.placement == WrapQueryInTxn:
		x.replaceParameterStatus(m)
	case m.Type == wire.MsgParameterStatus, m.Type == wire.MsgNotificationResponse:
		x.heldCompletion = append(x.heldCompletion, m.Whole...)
	case x.step == stepBegin:
		x.handleBeginAnswer(m)
	case x.step == stepClientRequest:
		x.handleAnswerForClient(m)
	case x.step == stepReceipt:
		toServer = x.handleReceiptAnswer(m)
	default:
		toServer = x.handleFinalAnswer(m)
	}
	if len(x.heldCompletion) > MaxHeldAnswerBytes {
		x.flushHeldCompletion()
	}
	if len(x.answers) > MaxHeldAnswerBytes {
		x.isHolding = false
	}
	return toServer
}

// StopHoldingForLongMessage stops holding back answers, so that TakeClientAnswers returns the beginning of the very long message m, and the rest
// of m can go straight to the client. It returns false if m was not for the client.
func (x *ReceiptExchange) StopHoldingForLongMessage(m wire.Message) bool {
	x.isHolding = false
	if m.Type == wire.MsgParameterStatus || x.awaitsClientCommitAnswer() {
		x.flushHeldCompletion()
	}
	return len(x.answers) >= len(m.Whole) && slices.Equal(x.answers[len(x.answers)-len(m.Whole):], m.Whole)
}

// awaitsClientCommitAnswer reports whether the server is answering the client's own COMMIT or Sync. Those answers must reach the client in
// the order in which the server sends them.
func (x *ReceiptExchange) awaitsClientCommitAnswer() bool {
	return x.step == stepFinish && !x.placement.isAutocommitQuery()
}

// replaceParameterStatus holds back a ParameterStatus, and drops an earlier one for the same setting. The injected BEGIN makes the server
// report values that last only until the end of the transaction. Without that BEGIN, the client would never see such values.
func (x *ReceiptExchange) replaceParameterStatus(report wire.Message) {
	name := report.Body[:bytes.IndexByte(report.Body, 0)+1]
	start := 0
	for m := range wire.Messages(x.heldCompletion) {
		if m.Type == wire.MsgParameterStatus && bytes.HasPrefix(m.Body, name) {
			x.heldCompletion = slices.Delete(x.heldCompletion, start, start+len(m.Whole))
			break
		}
		start += len(m.Whole)
	}
	x.heldCompletion = append(x.heldCompletion, report.Whole...)
}

func (x *ReceiptExchange) handleBeginAnswer(m wire.Message) {
	if m.Type == wire.MsgCommandComplete {
		x.pendingAnswers--
	}
	if x.pendingAnswers == 0 {
		x.step = stepClientRequest
	}
}

func (x *ReceiptExchange) handleAnswerForClient(m wire.Message) {
	switch {
	case m.Type == wire.MsgReadyForQuery:
		x.step = stepReceipt
	case m.Type == wire.MsgRowDescription && x.delaysRowDescription:
		x.heldRowDescription = append(x.heldRowDescription, m.Whole...)
	case x.placement == QueryAsExtended && isExtendedOnlyAnswer(m.Type):
	default:
		x.bufferAnswer(m)
	}
	if !x.placement.serverGetsQuery() && CompletesExtendedAnswer(m.Type) {
		x.pendingAnswers--
		x.awaitReceiptIfNext()
	}
}

func isExtendedOnlyAnswer(messageType byte) bool {
	switch messageType {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgCloseComplete, wire.MsgNoData:
		return true
	}
	return false
}

func (x *ReceiptExchange) bufferAnswer(m wire.Message) {
	x.query = x.query[:0]
	x.flushHeldCompletion()
	x.answers = append(x.answers, x.heldRowDescription...)
	x.heldRowDescription = x.heldRowDescription[:0]
	switch m.Type {
	case wire.MsgCommandComplete, wire.MsgPortalSuspended, wire.MsgEmptyQueryResponse:
		x.changedRows = reportsChangedRows(m.Body)
		x.heldCompletion = append(x.heldCompletion, m.Whole...)
		x.tagLen = len(m.Whole)
		if x.pendingAnswers > 1 { // it is not the last answer of the batch
			x.flushHeldCompletion()
		}
	default:
		x.answers = append(x.answers, m.Whole...)
	}
}

func (x *ReceiptExchange) awaitReceiptIfNext() {
	if x.pendingAnswers == 0 {
		x.step = stepReceipt
		x.pendingAnswers = x.receiptRequest.batchCount
	}
}

func (x *ReceiptExchange) handleReceiptAnswer(m wire.Message) (toServer []byte) {
	switch {
	case m.Type == wire.MsgDataRow:
		x.receipt, x.hasReceipt = parseReceipt(m.Body)
		x.receipt.FollowsRowChange = x.changedRows
	case m.Type == wire.MsgReadyForQuery:
		return x.endReceipt(m)
	case !x.placement.serverGetsQuery():
		x.pendingAnswers--
		if x.pendingAnswers == 0 {
			return x.endReceipt(m)
		}
	}
	return nil
}

func (x *ReceiptExchange) endReceipt(last wire.Message) (toServer []byte) {
	if !x.hasReceipt && !x.hasFailed {
		x.problem = ReceiptRefused
	}
	if x.placement == ReceiptAfterQuery {
		x.finish(last)
		return nil
	}
	return x.releaseHeldRequest() // after an error the server treats a COMMIT as a ROLLBACK
}

func (x *ReceiptExchange) releaseHeldRequest() (toServer []byte) {
	x.step = stepFinish
	x.mayCommit = x.mayCommit || x.placement.Commits() && !x.hasFailed
	return x.heldRequest
}

func (x *ReceiptExchange) handleFinalAnswer(m wire.Message) (toServer []byte) {
	isReady := m.Type == wire.MsgReadyForQuery
	isTag := m.Type == wire.MsgCommandComplete
	switch {
	case isReady && x.placement == WrapQueryInTxn && !slices.Contains(m.Body, wire.TxIdle):
		return rollbackQuery // a cancel has hit the injected BEGIN or COMMIT
	case isReady && x.mustResendOutsideTxn:
		x.flushHeldCompletion()
		x.step = stepDone
		return x.query
	case isReady, isTag && !x.endsWithReady:
		x.finish(m)
	case isTag && (x.placement == WrapQueryInTxn || x.hasFailed): // dropped, because the client gets its own tag or an error
	default:
		x.heldCompletion = append(x.heldCompletion, m.Whole...)
	}
	return nil
}

func (x *ReceiptExchange) handleNotice(m wire.Message) {
	switch {
	case x.step == stepBegin, x.step == stepReceipt: // dropped, or a client with client_min_messages = log would see our statements
	case x.step == stepClientRequest: // the notice may report progress, so it must not wait
		x.flushHeldCompletion()
		x.answers = append(x.answers, m.Whole...)
		x.isHolding = false
	case x.placement.isAutocommitQuery(): // a Query runs its deferred triggers before it sends its last tag
		x.answers = append(x.answers, m.Whole...)
	default:
		x.heldCompletion = append(x.heldCompletion, m.Whole...)
	}
}

// handleError passes the first error of the exchange to the client. That includes an error of an injected statement, because such an error
// has failed the client's transaction too. The exception is a Query that was refused because of the injected BEGIN: its error is dropped,
// and the Query is sent again by itself.
func (x *ReceiptExchange) handleError(m wire.Message) (toServer []byte) {
	if x.hasFailed {
		return nil
	}
	x.hasFailed = true
	if x.step == stepClientRequest && x.isCausedByInjectedBegin(m) {
		x.mustResendOutsideTxn = true
		return nil
	}
	if x.step == stepReceipt {
		x.problem = ReceiptFailed
	}
	// A statement of a Query gets either a tag or an error, so the held tag is dropped.
	if x.placement.clientSentQuery() && x.step != stepClientRequest && !x.awaitsClientCommitAnswer() {
		x.heldCompletion = slices.Delete(x.heldCompletion, 0, x.tagLen)
		x.tagLen = 0
	} else {
		x.flushHeldCompletion()
	}
	x.answers = append(x.answers, m.Whole...)
	switch {
	case x.step == stepBegin:
		x.step = stepFinish
		if x.receiptRequest == preparedTimeoutsAndReceipt { // those messages already end with a Sync
			return nil
		}
		return syncMessage
	case x.placement.serverGetsQuery():
		return nil
	case x.step != stepFinish: // the server skips all messages up to the Sync
		toServer = x.releaseHeldRequest()
	}
	if !x.endsWithReady {
		x.step = stepDone
	}
	return toServer
}

// isCausedByInjectedBegin reports whether an error may be due to the injected BEGIN. That is possible only for a Query with a single
// statement, because several statements would run in a transaction block anyway.
func (x *ReceiptExchange) isCausedByInjectedBegin(m wire.Message) bool {
	fields, isWhole := wire.ErrorFields(m.Body)
	isRefusal := pgerr.IsNotAllowedInTxnBlock(fields.Code, fields.Message)
	return isWhole && isRefusal && len(x.query) > 0 && sqltext.IsOneStatementWithoutParams(x.query[wire.HeaderSize:])
}

func (x *ReceiptExchange) flushHeldCompletion() {
	x.answers = append(x.answers, x.heldCompletion...)
	x.heldCompletion = x.heldCompletion[:0]
	x.tagLen = 0
}

func (x *ReceiptExchange) finish(last wire.Message) {
	x.flushHeldCompletion()
	x.answers = append(x.answers, last.Whole...)
	x.step = stepDone
}

// TakeClientAnswers removes and returns the answers that may go to the client now. They are valid until the next HandleServerMessage or
// Begin.
func (x *ReceiptExchange) TakeClientAnswers() []byte {
	if x.isHolding && x.step != stepDone {
		return nil
	}
	due := x.answers
	x.answers = x.answers[:0]
	if x.step == stepDone && cap(due)+cap(x.heldRequest)+cap(x.query)+cap(x.heldCompletion)+cap(x.heldRowDescription) > maxSpareBytes {
		x.answers = nil
		x.heldRequest = nil
		x.query = nil
		x.heldCompletion = nil
		x.heldRowDescription = nil
	}
	return due
}

// RequeueClientAnswers puts back the undelivered end of what TakeClientAnswers has just returned, so that the next call returns it again.
func (x *ReceiptExchange) RequeueClientAnswers(answers []byte) {
	x.answers = append(x.answers, answers...)
}

// maxSpareBytes bounds the buffers that are kept for the next transaction.
const maxSpareBytes = 8 << 10

// InProgress reports whether the server's messages must go through HandleServerMessage.
func (x *ReceiptExchange) InProgress() bool { return x.step != stepDone }

// Placement returns the ReceiptPlacement that was passed to Begin.
func (x *ReceiptExchange) Placement() ReceiptPlacement { return x.placement }

// Receipt returns the receipt, if it has arrived.
func (x *ReceiptExchange) Receipt() (Receipt, bool) { return x.receipt, x.hasReceipt }

// CommitWasSent reports whether the server was sent a message that can commit the transaction.
func (x *ReceiptExchange) CommitWasSent() bool { return x.mayCommit }

// WasCommitReleasedEarly reports whether the commit was sent while the receipt, and perhaps a part of the client's answer, is still to come.
func (x *ReceiptExchange) WasCommitReleasedEarly() bool {
	return x.mayCommit && (x.step == stepClientRequest || x.step == stepReceipt)
}

// Problem returns why there is no receipt, if the client's statements are not the reason.
func (x *ReceiptExchange) Problem() ReceiptProblem { return x.problem }

// HasFailed reports whether the server has sent an error.
func (x *ReceiptExchange) HasFailed() bool { return x.hasFailed }

// HeldAnswers returns a copy of the answers that have arrived from the server, but have not gone to the client yet. It leaves out a
// RowDescription that is still waiting for the first row or the command tag.
func (x *ReceiptExchange) HeldAnswers() []byte { return slices.Concat(x.answers, x.heldCompletion) }
