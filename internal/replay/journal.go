package replay

import (
	"time"

	"fencepost/internal/conversation"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Policy is the failover_* settings of one client.
type Policy struct {
	Enabled      bool
	Sessions     bool // the state of sessions in session mode is followed
	Transactions bool // blocks of proved reads are repeated
	MaxReconnect time.Duration
	MaxBytes     int      // of a Journal
	Functions    []string // schema.name of functions that the operator declares free of effects

	ResolvesCommits bool
}

// Journal keeps what a client has sent to a server connection since the server had last answered everything, in the client's own
// words. If the Policy allows transactions to be repeated, it keeps the earlier requests of the transaction too: its history.
// Each lease has a Journal, which uses its memory again for every request. The zero value is ready.
type Journal struct {
	// sent holds the history, and from requestStart on the present request.
	sent         []byte
	requestStart int
	// limit bounds sent. It is at least minLimit, whatever the Policy says.
	limit, minLimit int
	// hasRequest and hasHistory are false once these have exceeded the limit.
	hasRequest, hasHistory bool
	answers                digest // of the transaction, while hasHistory is set
	// hasTransaction is set while sent has all requests of the transaction. A short one is kept even without a history.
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
	j.sent, j.answers.hash = sent, hash
}

// Memory is the number of bytes that the journal holds for requests.
func (j *Journal) Memory() int { return cap(j.sent) }

// KeepAtLeast makes the journal keep requests of up to n bytes until the next Reset, whatever the Policy says.
func (j *Journal) KeepAtLeast(n int) { j.minLimit = n }

// Begin starts a request to a server that has answered everything. sessionChanged says that earlier requests may have changed the session.
func (j *Journal) Begin(p *Policy, inTransaction, sessionChanged bool) {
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
	if !j.hasHistory && inTransaction && len(j.sent) > maxShortTransaction {
		j.hasTransaction = false
	}
	if !inTransaction || !j.hasTransaction {
		j.sent = j.sent[:0]
	}
	j.requestStart = len(j.sent)
}

// maxShortTransaction is room for the BEGIN and the query of a health check, in bytes.
const maxShortTransaction = 512

// BeginDeferred starts a transaction whose BEGIN was answered without a server.
func (j *Journal) BeginDeferred(p *Policy, modes sqltext.Modes) {
	j.Begin(p, false, false)
	if j.hasHistory {
		j.Sent(beginRequests[modes])
		j.Answered(beginAnswer)
	}
}

var (
	beginRequests = func() (all [sqltext.AllModes][]byte) {
		for modes := range sqltext.AllModes {
			all[modes] = wire.AppendQuery(nil, modes.BeginSQL())
		}
		return all
	}()
	beginAnswer = conversation.Split(nil, wire.AppendReadyForQuery(wire.AppendCommandComplete(nil, "BEGIN"), wire.TxOpen))
)

// Sent adds bytes of the client. At the limit the history goes first, then the request.
func (j *Journal) Sent(p []byte) {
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

// Answered notes answers that go to the client. It reports whether they have ended a BEGIN or SAVEPOINT in front of other requests.
// Drivers send these without waiting for their answers. The present request is then what follows them, as if the driver had waited.
// The same holds for Close messages in front of a request.
func (j *Journal) Answered(answers conversation.Answers) (hasMovedOn bool) {
	if j.hasHistory {
		j.answers.add(answers)
	}
	for !j.answerHasBegun && len(answers) > 0 {
		switch {
		case answers[0].Type == wire.MsgCloseComplete:
			skipped := j.skipCloses(answers)
			answers = answers[skipped:]
			j.answerHasBegun = skipped == 0
		case confirmsPreamble(answers) && j.skipQuery():
			answers = answers[2:]
			hasMovedOn = true
		default:
			j.answerHasBegun = true
		}
	}
	return hasMovedOn
}

// skipCloses takes answers that begin with a CloseComplete. It makes the present request begin after the messages of
// request.LeadingClosesLen that they confirm, if more follows these. It returns the number of those answers.
func (j *Journal) skipCloses(answers conversation.Answers) (skipped int) {
	if !j.hasRequest { // Nothing is kept that could be skipped, or sent again.
		if len(answers) > 1 && answers[1].Is(wire.MsgReadyForQuery) {
			return 2
		}
		return 1
	}
	end := j.requestStart + request.LeadingClosesLen(j.sent[j.requestStart:])
	for j.requestStart < end && end < len(j.sent) && skipped < len(answers) {
		if answer := &answers[skipped]; !answer.Is(wire.MsgCloseComplete) && !answer.Is(wire.MsgReadyForQuery) {
			break
		}
		m, _ := request.First(j.sent[j.requestStart:])
		j.requestStart += m.Len()
		skipped++
	}
	return skipped
}

// confirmsPreamble reports whether the answers begin with all that a server says to a BEGIN or SAVEPOINT.
func confirmsPreamble(answers conversation.Answers) bool {
	if len(answers) < 2 || !answers[0].Is(wire.MsgCommandComplete) || !answers[1].Is(wire.MsgReadyForQuery) {
		return false
	}
	switch string(answers[0].Body()) {
	case "BEGIN\x00", "START TRANSACTION\x00", "SAVEPOINT\x00":
		return true
	}
	return false
}

// skipQuery makes the present request begin after its first message. It reports false unless that is a Query and more follows it.
func (j *Journal) skipQuery() bool {
	if !j.hasRequest { // Only a Query gets such an answer, and nothing is kept that could be skipped.
		return true
	}
	m, hasHeader := request.First(j.sent[j.requestStart:])
	isLeadingQuery := hasHeader && m.Type == wire.MsgQuery && j.requestStart+m.Len() < len(j.sent)
	if isLeadingQuery {
		j.requestStart += m.Len()
	}
	return isLeadingQuery
}

// AnswerHasBegun reports whether a byte of the present answer has left for the client.
func (j *Journal) AnswerHasBegun() bool { return j.answerHasBegun }

// NoteCancel notes that the client or query_timeout has asked to cancel the present request.
func (j *Journal) NoteCancel() { j.cancelled = true }

// Cancelled reports whether NoteCancel was called for the present request.
func (j *Journal) Cancelled() bool { return j.cancelled }

// SessionChanged reports whether answered requests of this transaction may have changed the session.
func (j *Journal) SessionChanged() bool { return j.sessionChanged }

// NoteParameter notes that the server has reported a new value of a parameter. Either a statement has set the value, which a
// rollback would undo, or the server has reloaded its configuration.
func (j *Journal) NoteParameter() { j.parameterReported = true }

// ParameterReported reports whether NoteParameter was called in this transaction.
func (j *Journal) ParameterReported() bool { return j.parameterReported }

// DropHistory keeps the present transaction from being repeated.
func (j *Journal) DropHistory() {
	if j.requestStart > 0 {
		j.sent = j.sent[:copy(j.sent, j.sent[j.requestStart:])]
	}
	j.requestStart = 0
	j.hasHistory = false
	j.hasTransaction = false
}

// Request is the present request, valid until the next change. kept is false if it was too long.
func (j *Journal) Request() (sent []byte, kept bool) { return j.sent[j.requestStart:], j.hasRequest }

// Transaction is all that was sent since the server was last outside a transaction, if that is kept. It is valid until the next change.
func (j *Journal) Transaction() (sent []byte, kept bool) { return j.sent, j.hasTransaction }

// Digest sums up the results of the transaction so far. It is nil without a history.
func (j *Journal) Digest() []byte {
	if !j.hasHistory {
		return nil
	}
	return j.answers.sum()
}
