package replay

import (
	"time"

	"fencepost/internal/conversation"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// FailoverPolicy holds the failover_* settings of one client.
type FailoverPolicy struct {
	Enabled      bool
	Sessions     bool // track the state of sessions in session mode
	Transactions bool // repeat transaction blocks that are proved to have only read
	MaxReconnect time.Duration
	MaxBytes     int      // the size limit of a Journal
	Functions    []string // schema.name of functions that the operator declares free of effects

	ResolvesCommits bool
}

// Journal keeps the bytes that a client has sent to a server connection since the server had last answered everything, exactly as the
// client wrote them. If the FailoverPolicy allows transactions to be repeated, the journal also keeps the transaction's earlier requests,
// which are called its history.
//
// Each lease has a Journal, which reuses its memory for every request. The zero value is ready to use.
type Journal struct {
	// sent holds the history, followed by the current request, which begins at requestStart.
	sent         []byte
	requestStart int
	// limit bounds the length of sent. It is at least minLimit, whatever the FailoverPolicy says.
	limit, minLimit int
	// hasRequest is false once the current request has exceeded the limit. hasHistory is false if the FailoverPolicy does not allow
	// transactions to be repeated, or once the history has been dropped.
	hasRequest, hasHistory bool
	answers                resultDigest // the digest of the transaction's answers, while hasHistory is set
	// hasTransaction is set while sent holds all requests of the transaction. A transaction of up to maxShortTransactionBytes is kept even
	// if the FailoverPolicy does not allow it to be repeated.
	hasTransaction bool

	answerHasBegun    bool
	cancelled         bool
	sessionChanged    bool
	parameterReported bool
}

// Reset prepares the journal for another lease. It keeps the memory.
func (j *Journal) Reset() {
	sent, hash := j.sent[:0], j.answers.hash
	*j = Journal{} // in place: a literal with fields would be built elsewhere and copied
	j.sent = sent
	j.answers.hash = hash
}

// BufferBytes is the number of bytes that the journal holds for requests.
func (j *Journal) BufferBytes() int { return cap(j.sent) }

// KeepRequestsUpToBytes makes the journal keep requests of up to n bytes until the next Reset, whatever the FailoverPolicy says.
func (j *Journal) KeepRequestsUpToBytes(n int) { j.minLimit = n }

// BeginRequest starts a request to a server that has answered everything. sessionChanged says that earlier requests may have changed the
// session.
func (j *Journal) BeginRequest(p *FailoverPolicy, inTransaction, sessionChanged bool) {
	j.answerHasBegun = false
	j.cancelled = false
	j.hasRequest = true
	j.limit = max(p.MaxBytes, j.minLimit)
	if !inTransaction {
		j.sessionChanged = false
		j.parameterReported = false
		j.hasTransaction = true
		j.hasHistory = p.Transactions
		if j.hasHistory {
			j.answers.reset()
		}
	}
	j.sessionChanged = j.sessionChanged || sessionChanged
	if !j.hasHistory && inTransaction && len(j.sent) > maxShortTransactionBytes {
		j.hasTransaction = false
	}
	if !inTransaction || !j.hasTransaction {
		j.sent = j.sent[:0]
	}
	j.requestStart = len(j.sent)
}

// maxShortTransactionBytes is the size up to which a transaction's earlier requests are kept even without a history. It is enough for the
// BEGIN and the query of a health check.
const maxShortTransactionBytes = 512

// NoteDeferredBegin starts a transaction whose BEGIN was answered without a server.
func (j *Journal) NoteDeferredBegin(p *FailoverPolicy, modes sqltext.TxnModes) {
	j.BeginRequest(p, false, false)
	if j.hasHistory {
		j.RecordSent(beginRequests[modes])
		j.RecordAnswers(beginAnswer)
	}
}

var (
	beginRequests = func() (all [sqltext.TxnModesCount][]byte) {
		for modes := range sqltext.TxnModesCount {
			all[modes] = wire.AppendQuery(nil, modes.BeginSQL())
		}
		return all
	}()
	beginAnswer = conversation.SplitMessages(nil, wire.AppendReadyForQuery(wire.AppendCommandComplete(nil, "BEGIN"), wire.TxOpen))
)

// RecordSent adds bytes that the client has sent. If the journal would exceed its size limit, it first drops the transaction's earlier
// requests, and then the current request if necessary.
func (j *Journal) RecordSent(p []byte) {
	if len(j.sent)+len(p) > j.limit {
		j.DropHistory()
		j.hasRequest = j.hasRequest && len(j.sent)+len(p) <= j.limit
	}
	if j.hasRequest {
		j.sent = append(j.sent, p...)
	}
}

// HasRoomFor reports whether the present request will still be kept after n more bytes.
func (j *Journal) HasRoomFor(n int) bool {
	return j.hasRequest && len(j.sent)-j.requestStart+n <= j.limit
}

// RecordAnswers records answers that go to the client, and moves the start of the current request past two kinds of leading messages once
// they are answered. One kind is Close. The other is a BEGIN or SAVEPOINT that other requests follow, because drivers send those without
// waiting for the answer. The journal then continues as if the driver had waited. hasMovedOn is true if it has moved past such a BEGIN or
// SAVEPOINT.
func (j *Journal) RecordAnswers(answers conversation.Answers) (hasMovedOn bool) {
	if j.hasHistory {
		j.answers.add(answers)
	}
	for !j.answerHasBegun && len(answers) > 0 {
		switch {
		case answers[0].Type == wire.MsgCloseComplete:
			skipped := j.skipCloses(answers)
			answers = answers[skipped:]
			j.answerHasBegun = skipped == 0
		case confirmsBeginOrSavepoint(answers) && j.skipQuery():
			answers = answers[2:]
			hasMovedOn = true
		default:
			j.answerHasBegun = true
		}
	}
	return hasMovedOn
}

// skipCloses handles answers that begin with a CloseComplete. It moves the start of the current request past its leading Close and Sync
// messages (see request.LeadingClosesLen), as far as they are answered. It does not move it if the request has no other messages. It
// returns the number of answers that it has consumed.
func (j *Journal) skipCloses(answers conversation.Answers) (skipped int) {
	if !j.hasRequest { // Nothing is kept that could be skipped, or sent again.
		if len(answers) > 1 && answers[1].StartsMessage(wire.MsgReadyForQuery) {
			return 2
		}
		return 1
	}
	end := j.requestStart + request.LeadingClosesLen(j.sent[j.requestStart:])
	for j.requestStart < end && end < len(j.sent) && skipped < len(answers) {
		if answer := &answers[skipped]; !answer.StartsMessage(wire.MsgCloseComplete) && !answer.StartsMessage(wire.MsgReadyForQuery) {
			break
		}
		m, _ := request.FirstMessage(j.sent[j.requestStart:])
		j.requestStart += m.Len()
		skipped++
	}
	return skipped
}

// confirmsBeginOrSavepoint reports whether the answers begin with a server's complete response to a BEGIN or SAVEPOINT.
func confirmsBeginOrSavepoint(answers conversation.Answers) bool {
	if len(answers) < 2 || !answers[0].StartsMessage(wire.MsgCommandComplete) || !answers[1].StartsMessage(wire.MsgReadyForQuery) {
		return false
	}
	switch string(answers[0].Body()) {
	case "BEGIN\x00", "START TRANSACTION\x00", "SAVEPOINT\x00":
		return true
	}
	return false
}

// skipQuery advances the current request past its first message, if that message is a Query and more bytes follow it, and reports whether
// it has done so. It always reports true for a request that was too long to keep.
func (j *Journal) skipQuery() bool {
	if !j.hasRequest { // Only a Query gets the answer that the caller has seen, and no bytes are kept that could be skipped.
		return true
	}
	m, hasHeader := request.FirstMessage(j.sent[j.requestStart:])
	isLeadingQuery := hasHeader && m.Type == wire.MsgQuery && j.requestStart+m.Len() < len(j.sent)
	if isLeadingQuery {
		j.requestStart += m.Len()
	}
	return isLeadingQuery
}

// AnswerHasBegun reports whether any part of the answer to the current request has been passed on to the client.
func (j *Journal) AnswerHasBegun() bool { return j.answerHasBegun }

// NoteCancel notes that the current request is to be cancelled, so that it is not repeated if the connection is lost.
func (j *Journal) NoteCancel() { j.cancelled = true }

// Cancelled reports whether NoteCancel was called for the present request.
func (j *Journal) Cancelled() bool { return j.cancelled }

// SessionChanged reports whether answered requests of this transaction may have changed the session.
func (j *Journal) SessionChanged() bool { return j.sessionChanged }

// NoteParameterStatus notes that the server has reported a new value of a parameter. Either a statement has set the value, which a
// rollback would undo, or the server has reloaded its configuration.
func (j *Journal) NoteParameterStatus() { j.parameterReported = true }

// ParameterReported reports whether the server has sent a ParameterStatus in this transaction, as noted by NoteParameterStatus.
func (j *Journal) ParameterReported() bool { return j.parameterReported }

// DropHistory forgets the earlier requests of the present transaction, so that the transaction cannot be repeated after a lost connection.
func (j *Journal) DropHistory() {
	if j.requestStart > 0 {
		j.sent = j.sent[:copy(j.sent, j.sent[j.requestStart:])]
	}
	j.requestStart = 0
	j.hasHistory = false
	j.hasTransaction = false
}

// CurrentRequest returns the bytes of the current request, which are valid until the journal changes. kept is false if the request was too
// long to keep.
func (j *Journal) CurrentRequest() (sent []byte, kept bool) {
	return j.sent[j.requestStart:], j.hasRequest
}

// CurrentTransaction returns all bytes that were sent since the server was last outside a transaction. They are valid until the journal
// changes. kept is false if the journal does not have all of them.
func (j *Journal) CurrentTransaction() (sent []byte, kept bool) { return j.sent, j.hasTransaction }

// ResultDigest returns a hash of the transaction's results so far. It returns nil if the journal keeps no history.
func (j *Journal) ResultDigest() []byte {
	if !j.hasHistory {
		return nil
	}
	return j.answers.sum()
}
