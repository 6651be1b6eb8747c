package outcome

import (
	"bytes"
	"slices"

	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// MaxHeld bounds the answers that an Exchange keeps from the client. Longer ones are passed on as they arrive.
const MaxHeld = 64 << 10

// Exchange takes one receipt. It stands between the server's socket and all else that follows the connection, which sees only the
// client's messages and the answers that these would have had by themselves. A connection uses one Exchange again and again.
//
//	beginning -> running -> receipting -> finishing -> over
//
// Each Form leaves out some of these steps. An error leaves out the receipt, or makes the commit a rollback.
type Exchange struct {
	form   Form
	step   step
	asking *receiptMessages
	// endsWithReady is false for the Execute of a COMMIT that no Sync has followed yet.
	endsWithReady bool
	// owed counts the messages of a batch, or the statements of the beginning, that the server must answer before the next step.
	owed int
	// withheld is what the server gets when the receipt has arrived.
	withheld []byte
	// query is the client's message in the form AroundQuery, until its first result. refusedBlock says that it must be sent again.
	query        []byte
	refusedBlock bool

	// answers go to the client next. While isHolding is set they wait for the end, so that a loss finds the request unanswered.
	answers   []byte
	isHolding bool
	// ending is the last CommandComplete, if any, and what has followed it. It always waits, because a client may take it for the commit.
	ending []byte
	tagLen int
	// description is a RowDescription that waits for the first row or the tag, if describesLate is set.
	description   []byte
	describesLate bool

	receipt     Receipt
	hasReceipt  bool
	changedRows bool
	mayCommit   bool
	hasFailed   bool
	problem     Problem
}

// Problem says why the server has given no receipt for statements that have succeeded.
type Problem uint8

// The problems.
const (
	NoProblem Problem = iota
	// ReceiptRefused says that the role may not call the receipt's functions. The transaction is unharmed.
	ReceiptRefused
	// ReceiptFailed says that one of our queries has failed, and with it the transaction.
	ReceiptFailed
)

type step uint8

const (
	over       step = iota
	beginning       // the server answers our BEGIN
	running         // it answers the client's statements
	receipting      // it answers the receipt
	finishing       // it answers the message that ends the request or the transaction
)

// Options are the circumstances of an exchange.
type Options struct {
	// HoldsAnswers says that the client has no part of its answer yet, and has not asked for one.
	HoldsAnswers bool
	// IsPrepared says that the connection has had the Preparation, and that nothing can have deallocated its statement.
	IsPrepared bool
	// MayBeSkipped says that messages without a Sync come first. If they fail, the server must meet no Sync that the client has not sent.
	MayBeSkipped bool
	// Limits are those that ReadServer has returned for the connection.
	Limits Limits
}

// Begin starts an exchange, and appends to out what the server gets in place of the client's message. That is a Query, a Sync, or the
// Execute of a COMMIT together with its Sync if it has one.
func (x *Exchange) Begin(out []byte, form Form, message []byte, o Options) []byte {
	*x = Exchange{
		form: form, step: running,
		withheld: x.withheld[:0], query: x.query[:0], answers: x.answers[:0], ending: x.ending[:0], description: x.description[:0],
	}
	x.isHolding = o.HoldsAnswers
	mustAddNoSync := o.MayBeSkipped && form.usesQuery()
	x.asking = receiptFor(form, o.Limits, o.IsPrepared && !mustAddNoSync)
	for m := range wire.Messages(message) {
		x.endsWithReady = m.Type != wire.MsgExecute
	}
	switch form {
	case AfterQuery:
		return append(append(out, message...), x.asking.request...)
	case BeforeSync:
		return append(append(out, x.asking.batch...), message...)
	case QueryAsBatch:
		x.owed = batchOfQueryCount
		x.describesLate = !sqltext.StreamsRows(message[wire.HeaderSize : len(message)-1])
		x.withheld = append(x.withheld, syncMessage...)
		out = appendAsBatch(out, message)
		return append(append(out, x.asking.batch...), flushMessage...)
	case AroundQuery:
		x.step = beginning
		x.owed = beginningCount
		x.query = append(x.query, message...)
		x.withheld = append(x.withheld, commitQuery...)
		out = append(out, beginWithoutSync...)
		return append(append(out, message...), x.asking.request...)
	}
	x.withheld = append(x.withheld, message...)
	if !x.endsWithReady {
		x.withheld = append(x.withheld, flushMessage...)
	}
	switch form {
	case PlainCommit:
		return append(out, x.release()...)
	case HoldCommitQuery:
		x.step = receipting
		return append(out, x.asking.request...)
	}
	return append(append(out, x.asking.batch...), flushMessage...)
}

// Expect must be called before the first Take. unanswered counts the client's open messages, including those that Begin was given.
func (x *Exchange) Expect(unanswered int) {
	if x.form.answersQuery() || x.step != running {
		return
	}
	x.owed = unanswered - 1
	if x.form == HoldCommitExecute && x.endsWithReady {
		x.owed--
	}
	x.awaitReceiptIfNext()
}

// Skip ends an exchange whose messages the server skips because of an earlier error. It returns what the server must still get.
func (x *Exchange) Skip() (toServer []byte) {
	if x.step == running && !x.form.answersQuery() {
		toServer = x.withheld
	}
	x.step = over
	x.hasFailed = true
	return toServer
}

// StopWaiting returns the withheld message, if it may be sent without waiting for the receipt. It is for a receipt that cannot be read
// for now, while the transaction would keep its locks. If the connection is lost before that receipt, the outcome stays unknown.
func (x *Exchange) StopWaiting() (toServer []byte) {
	if x.step != running && x.step != receipting {
		return nil
	}
	toServer = x.withheld
	x.withheld = x.withheld[:0]
	x.mayCommit = x.form.Commits()
	return toServer
}

// Take reads the server's next message, and returns what the server must be sent now. Of a very long message m has only the beginning,
// and Spill must follow.
func (x *Exchange) Take(m wire.Message) (toServer []byte) {
	switch {
	case m.Type == wire.MsgErrorResponse:
		toServer = x.takeError(m)
	case m.Type == wire.MsgNoticeResponse:
		x.takeNotice(m)
	case m.Type == wire.MsgParameterStatus && x.form == AroundQuery:
		x.replaceReport(m)
	case m.Type == wire.MsgParameterStatus, m.Type == wire.MsgNotificationResponse:
		x.ending = append(x.ending, m.Whole...)
	case x.step == beginning:
		x.takeBeginning(m)
	case x.step == running:
		x.takeClientsAnswer(m)
	case x.step == receipting:
		toServer = x.takeReceipt(m)
	default:
		toServer = x.takeLastAnswer(m)
	}
	if len(x.ending) > MaxHeld {
		x.closeEnding()
	}
	if len(x.answers) > MaxHeld {
		x.isHolding = false
	}
	return toServer
}

// Spill makes the beginning of a very long message Due, so that its rest can follow directly. It reports false if that message was
// not for the client.
func (x *Exchange) Spill(m wire.Message) bool {
	x.isHolding = false
	if m.Type == wire.MsgParameterStatus || x.runsClientsEnding() {
		x.closeEnding()
	}
	return len(x.answers) >= len(m.Whole) && slices.Equal(x.answers[len(x.answers)-len(m.Whole):], m.Whole)
}

// runsClientsEnding reports whether the server answers the client's own COMMIT or Sync. Those answers keep their order.
func (x *Exchange) runsClientsEnding() bool {
	return x.step == finishing && !x.form.isAutocommitQuery()
}

// replaceReport keeps a ParameterStatus in place of an earlier one of the same setting. Our BEGIN makes the server report the values
// that last only until the end of the transaction, which the client would not see otherwise.
func (x *Exchange) replaceReport(report wire.Message) {
	name := report.Body[:bytes.IndexByte(report.Body, 0)+1]
	start := 0
	for m := range wire.Messages(x.ending) {
		if m.Type == wire.MsgParameterStatus && bytes.HasPrefix(m.Body, name) {
			x.ending = slices.Delete(x.ending, start, start+len(m.Whole))
			break
		}
		start += len(m.Whole)
	}
	x.ending = append(x.ending, report.Whole...)
}

func (x *Exchange) takeBeginning(m wire.Message) {
	if m.Type == wire.MsgCommandComplete {
		x.owed--
	}
	if x.owed == 0 {
		x.step = running
	}
}

func (x *Exchange) takeClientsAnswer(m wire.Message) {
	switch {
	case m.Type == wire.MsgReadyForQuery:
		x.step = receipting
	case m.Type == wire.MsgRowDescription && x.describesLate:
		x.description = append(x.description, m.Whole...)
	case x.form == QueryAsBatch && answersOnlyBatches(m.Type):
	default:
		x.keepAnswer(m)
	}
	if !x.form.usesQuery() && EndsAnswer(m.Type) {
		x.owed--
		x.awaitReceiptIfNext()
	}
}

func answersOnlyBatches(messageType byte) bool {
	switch messageType {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgCloseComplete, wire.MsgNoData:
		return true
	}
	return false
}

func (x *Exchange) keepAnswer(m wire.Message) {
	x.query = x.query[:0]
	x.closeEnding()
	x.answers = append(x.answers, x.description...)
	x.description = x.description[:0]
	switch m.Type {
	case wire.MsgCommandComplete, wire.MsgPortalSuspended, wire.MsgEmptyQueryResponse:
		x.changedRows = reportsChangedRows(m.Body)
		x.ending = append(x.ending, m.Whole...)
		x.tagLen = len(m.Whole)
		if x.owed > 1 { // it is not the last answer of the batch
			x.closeEnding()
		}
	default:
		x.answers = append(x.answers, m.Whole...)
	}
}

func (x *Exchange) awaitReceiptIfNext() {
	if x.owed == 0 {
		x.step = receipting
		x.owed = x.asking.batchCount
	}
}

func (x *Exchange) takeReceipt(m wire.Message) (toServer []byte) {
	switch {
	case m.Type == wire.MsgDataRow:
		x.receipt, x.hasReceipt = parseReceipt(m.Body)
		x.receipt.FollowsChange = x.changedRows
	case m.Type == wire.MsgReadyForQuery:
		return x.endReceipt(m)
	case !x.form.usesQuery():
		x.owed--
		if x.owed == 0 {
			return x.endReceipt(m)
		}
	}
	return nil
}

func (x *Exchange) endReceipt(last wire.Message) (toServer []byte) {
	if !x.hasReceipt && !x.hasFailed {
		x.problem = ReceiptRefused
	}
	if x.form == AfterQuery {
		x.finish(last)
		return nil
	}
	return x.release() // after an error the server takes a COMMIT for a ROLLBACK
}

func (x *Exchange) release() (toServer []byte) {
	x.step = finishing
	x.mayCommit = x.mayCommit || x.form.Commits() && !x.hasFailed
	return x.withheld
}

func (x *Exchange) takeLastAnswer(m wire.Message) (toServer []byte) {
	isReady := m.Type == wire.MsgReadyForQuery
	isTag := m.Type == wire.MsgCommandComplete
	switch {
	case isReady && x.form == AroundQuery && !slices.Contains(m.Body, wire.TxIdle):
		return rollbackQuery // a cancel has hit our BEGIN or COMMIT
	case isReady && x.refusedBlock:
		x.closeEnding()
		x.step = over
		return x.query
	case isReady, isTag && !x.endsWithReady:
		x.finish(m)
	case isTag && (x.form == AroundQuery || x.hasFailed): // the client has its own tag, or an error
	default:
		x.ending = append(x.ending, m.Whole...)
	}
	return nil
}

func (x *Exchange) takeNotice(m wire.Message) {
	switch {
	case x.step == beginning, x.step == receipting: // a client with client_min_messages = log would see our statements
	case x.step == running: // it may report progress, so it must not wait
		x.closeEnding()
		x.answers = append(x.answers, m.Whole...)
		x.isHolding = false
	case x.form.isAutocommitQuery(): // a Query runs its deferred triggers before it sends its last tag
		x.answers = append(x.answers, m.Whole...)
	default:
		x.ending = append(x.ending, m.Whole...)
	}
}

// takeError gives the client the first error, also one of our own statements, because that has failed the client's transaction.
func (x *Exchange) takeError(m wire.Message) (toServer []byte) {
	if x.hasFailed {
		return nil
	}
	x.hasFailed = true
	if x.step == running && x.isRefusalOfOurBlock(m) {
		x.refusedBlock = true
		return nil
	}
	if x.step == receipting {
		x.problem = ReceiptFailed
	}
	if x.form.answersQuery() && x.step != running && !x.runsClientsEnding() { // a statement of a Query has either a tag or an error
		x.ending = slices.Delete(x.ending, 0, x.tagLen)
		x.tagLen = 0
	} else {
		x.closeEnding()
	}
	x.answers = append(x.answers, m.Whole...)
	switch {
	case x.step == beginning:
		x.step = finishing
		if x.asking == preparedLimitsAndReceipt { // that ends with a Sync
			return nil
		}
		return syncMessage
	case x.form.usesQuery():
		return nil
	case x.step != finishing: // the server skips all up to the Sync
		toServer = x.release()
	}
	if !x.endsWithReady {
		x.step = over
	}
	return toServer
}

// isRefusalOfOurBlock reports whether an error may be due to our BEGIN. Several statements would be in a transaction block anyway.
func (x *Exchange) isRefusalOfOurBlock(m wire.Message) bool {
	fields, isWhole := wire.ErrorFields(m.Body)
	isRefusal := pgerr.RefusesTransactionBlock(fields.Code, fields.Message)
	return isWhole && isRefusal && len(x.query) > 0 && sqltext.FitsParse(x.query[wire.HeaderSize:])
}

func (x *Exchange) closeEnding() {
	x.answers = append(x.answers, x.ending...)
	x.ending = x.ending[:0]
	x.tagLen = 0
}

func (x *Exchange) finish(last wire.Message) {
	x.closeEnding()
	x.answers = append(x.answers, last.Whole...)
	x.step = over
}

// Due returns the answers that the client may have now, once. They are valid until the next Take or Begin.
func (x *Exchange) Due() []byte {
	if x.isHolding && x.step != over {
		return nil
	}
	due := x.answers
	x.answers = x.answers[:0]
	if x.step == over && cap(due)+cap(x.withheld)+cap(x.query)+cap(x.ending)+cap(x.description) > maxSpareBytes {
		x.answers, x.withheld, x.query, x.ending, x.description = nil, nil, nil, nil, nil
	}
	return due
}

// PutBack makes the end of what Due has just returned due again.
func (x *Exchange) PutBack(answers []byte) { x.answers = append(x.answers, answers...) }

// maxSpareBytes bounds the buffers that are kept for the next transaction.
const maxSpareBytes = 8 << 10

// IsUnderWay reports whether the server's messages must go through Take.
func (x *Exchange) IsUnderWay() bool { return x.step != over }

// Form is the one that Begin was given.
func (x *Exchange) Form() Form { return x.form }

// Receipt returns the receipt, if it has arrived.
func (x *Exchange) Receipt() (Receipt, bool) { return x.receipt, x.hasReceipt }

// MayCommit reports whether the server was sent a message that can commit the transaction.
func (x *Exchange) MayCommit() bool { return x.mayCommit }

// HasStoppedWaiting reports whether the commit was sent while the receipt, and perhaps a part of the client's answer, is still to come.
func (x *Exchange) HasStoppedWaiting() bool {
	return x.mayCommit && (x.step == running || x.step == receipting)
}

// Problem returns why there is no receipt, if the client's statements are not the reason.
func (x *Exchange) Problem() Problem { return x.problem }

// HasFailed reports whether the server has sent an error.
func (x *Exchange) HasFailed() bool { return x.hasFailed }

// Held returns a copy of the answers that have arrived and that the client has not got.
func (x *Exchange) Held() []byte { return slices.Concat(x.answers, x.ending) }
