// Package receipt runs the exchanges by which one server connection learns a transaction's ID before the transaction commits. That ID is
// the receipt. With the receipt, resolve_commits can ask another server for the outcome of a commit whose connection was lost. The package
// is pure.
//
// The invariant is that an exchange sends the client's commit at most once, and never after Abandon. While an exchange is under way, the
// server's answers go to FeedAnswer, and reach the client only through DeliverClientAnswers. So the Conversation never sees the answers
// to the messages that the exchange has added.
//
// The backend runs the exchange, and not its holder, because a write must still commit if its client sends Terminate without waiting for
// the answer. Package commitoutcome has the steps of a single exchange.
package receipt

import (
	"time"

	"fencepost/internal/commitoutcome"
	"fencepost/internal/conversation"
	"fencepost/internal/monotime"
	"fencepost/internal/wire"
)

const (
	// pauseAfterFailure is how long a connection takes no receipts after one has failed. The cause, such as a very short
	// statement_timeout, would otherwise fail the next write too.
	pauseAfterFailure = time.Minute
	// prepareAfterReceipts is the number of receipts after which preparing the receipt's statement is worth a round trip
	// (commitoutcome.PrepareReceiptMessages).
	prepareAfterReceipts = 100
)

// Exchanger runs the receipt exchanges of one connection, one after the other. An exchange asks the server for a transaction's ID before
// the transaction commits. In the zero value no exchange is under way.
type Exchanger struct {
	exchange commitoutcome.ReceiptExchange
	// isReading is set once FeedAnswer has given the exchange an answer. The answers to a prelude, and the rest of an earlier message,
	// arrive before that.
	isReading bool
	// isAbandoned is set when the exchange must send nothing more.
	isAbandoned bool

	// server is the zero value if the connection can give no receipts. knowsServer is set by SetPrimaryRun.
	server      commitoutcome.PrimaryRun
	knowsServer bool
	limits      commitoutcome.HeldCommitTCPTimeouts

	// isPrepared is set while the server has the receipt's statement prepared. unpreparedCount counts the receipts that were taken without
	// the prepared statement.
	isPrepared      bool
	unpreparedCount int
	// failedAt is when a receipt last failed without a cancel to explain it (see ConnState.ClientHasCancelled).
	failedAt monotime.Time
	// problem is why the last exchange brought no receipt. TakeProblem clears it.
	problem commitoutcome.ReceiptProblem

	spareAnswers conversation.Answers
}

// SetPrimaryRun records which start of which primary the connection leads to, as commitoutcome.ReceiptSupportQuery has reported it. That
// holds for the life of the connection. A zero PrimaryRun says that the connection can give no receipts. All other state of r is reset.
func (r *Exchanger) SetPrimaryRun(server commitoutcome.PrimaryRun, limits commitoutcome.HeldCommitTCPTimeouts) {
	*r = Exchanger{server: server, knowsServer: true, limits: limits}
}

// PrimaryRun returns which start of which primary the connection leads to, as SetPrimaryRun has recorded it. isNoted is false if
// SetPrimaryRun has not been called.
func (r *Exchanger) PrimaryRun() (server commitoutcome.PrimaryRun, isNoted bool) {
	return r.server, r.knowsServer
}

// IsPausedAfterFailure reports whether the connection takes no receipts for now, because one has failed a short while ago. Requests must
// then run as the client sends them.
func (r *Exchanger) IsPausedAfterFailure(now monotime.Time) bool {
	return now < r.failedAt.Add(pauseAfterFailure)
}

// TakeProblem returns the reason why the last exchange brought no receipt, and clears that reason. A failure that a cancel may have caused
// is no problem.
func (r *Exchanger) TakeProblem() commitoutcome.ReceiptProblem {
	problem := r.problem
	r.problem = commitoutcome.NoProblem
	return problem
}

// ShouldPrepareStatement reports whether the receipt's query has run unprepared so often that it should now be prepared on the server.
func (r *Exchanger) ShouldPrepareStatement() bool { return r.unpreparedCount >= prepareAfterReceipts }

// MessagesToPrepareQuery returns the messages that prepare the receipt's statement on the server.
func (r *Exchanger) MessagesToPrepareQuery() []byte {
	return commitoutcome.PrepareReceiptMessages(r.limits)
}

// SetPrepared records whether the server has accepted the messages from MessagesToPrepareQuery.
func (r *Exchanger) SetPrepared(hasSucceeded bool) {
	r.isPrepared = hasSucceeded
	r.unpreparedCount = 0
}

// InvalidatePrepared stops the use of the receipt's prepared statement. Call it for anything that may deallocate statements, because a
// receipt that fails would fail the client's transaction.
func (r *Exchanger) InvalidatePrepared() { r.isPrepared = false }

// Begin starts an exchange for a client's message, and appends the first messages for the server to out. It fills in IsReceiptPrepared and
// Timeouts of the options. The holder must note the message in the Conversation as usual, and must send nothing but Flush while IsUnderWay
// is true.
func (r *Exchanger) Begin(out []byte, form commitoutcome.ReceiptPlacement, message []byte, options commitoutcome.ExchangeOptions) []byte {
	r.isReading = false
	if form != commitoutcome.CommitWithoutReceipt && !r.isPrepared {
		r.unpreparedCount++
	}
	options.IsReceiptPrepared = r.isPrepared
	options.Timeouts = r.limits
	return r.exchange.Begin(out, form, message, options)
}

// Exchange returns the current exchange, or the last exchange if none is under way. The caller must not change it.
func (r *Exchanger) Exchange() *commitoutcome.ReceiptExchange { return &r.exchange }

// IsUnderWay reports whether an exchange has begun and not ended. Abandon does not end an exchange.
func (r *Exchanger) IsUnderWay() bool { return r.exchange.InProgress() }

// Abandon ensures that a commit which is still held back is never sent. The connection must then be closed.
func (r *Exchanger) Abandon() {
	if r.IsUnderWay() {
		r.isAbandoned = true
	}
}

// IsAbandoned reports whether Abandon has stopped an exchange.
func (r *Exchanger) IsAbandoned() bool { return r.isAbandoned }

// InterceptsAnswers reports whether the server's next answer must go to FeedAnswer.
func (r *Exchanger) InterceptsAnswers() bool { return r.IsUnderWay() && !r.isAbandoned }

// ConnState describes the connection at a call of FeedAnswer.
type ConnState struct {
	Now monotime.Time
	// Outstanding is the number of the client's messages that the server has yet to answer.
	Outstanding int
	// ClientHasCancelled says that a cancel, by the client or for query_timeout, may be the cause if the receipt fails.
	ClientHasCancelled bool
}

// FeedAnswer gives the exchange the server's next answer, and returns the messages that the server must get now, if any. isTooLong says
// that the answer arrives in pieces, although the exchange must read it whole.
func (r *Exchanger) FeedAnswer(a *conversation.Answer, c ConnState) (toServer []byte, isTooLong bool) {
	if !r.isReading {
		r.isReading = true
		r.exchange.SetPendingAnswers(c.Outstanding)
	}
	m := wire.Message{Type: a.Type, Body: a.Body(), Whole: a.Bytes}
	hadProblem := r.exchange.Problem() != commitoutcome.NoProblem
	toServer = r.exchange.HandleServerMessage(m)
	if !hadProblem && r.exchange.Problem() != commitoutcome.NoProblem {
		r.noteProblem(r.exchange.Problem(), c)
	}
	return toServer, a.IsUnfinished && !r.exchange.StopHoldingForLongMessage(m)
}

func (r *Exchanger) noteProblem(problem commitoutcome.ReceiptProblem, c ConnState) {
	if problem == commitoutcome.ReceiptFailed {
		if c.ClientHasCancelled {
			return
		}
		r.failedAt = c.Now
	}
	r.problem = problem
}

// DeliverClientAnswers hands over the answers to the client's own messages that the exchange has produced. The function deliver returns how
// many answers it has taken, and is called until it has taken them all. If it takes none, the rest is kept for the next call of
// DeliverClientAnswers. An abandoned exchange delivers nothing.
func (r *Exchanger) DeliverClientAnswers(deliver func(conversation.Answers) (taken int)) {
	if r.isAbandoned {
		return
	}
	due := r.exchange.TakeClientAnswers()
	all := conversation.SplitMessages(r.spareAnswers, due)
	for answers := all; len(answers) > 0; {
		taken := deliver(answers)
		if taken == 0 {
			r.exchange.RequeueClientAnswers(due[len(due)-answers.TotalBytes():])
			break
		}
		answers = answers[taken:]
	}
	r.spareAnswers = all.EmptiedForReuse(due)
}

// NoteError must be called for each error that goes to the client. An error that has not come through FeedAnswer makes the server skip the
// messages of the exchange. NoteError returns the messages that the server must get in that case, if any.
func (r *Exchanger) NoteError() (toServer []byte) {
	if !r.IsUnderWay() || r.isReading {
		return nil
	}
	return r.exchange.AbortAsSkipped()
}

// NoteFatalError ends the exchange, because the server ends the session.
func (r *Exchanger) NoteFatalError() { r.exchange.AbortAsSkipped() }

// CommitWithoutReceipt releases the commit without waiting for the receipt, if the exchange allows that. It is called when the backend
// stops reading from the server, for example because the client is not reading its rows, since the receipt cannot be read meanwhile. It
// returns the messages that the server must get now, if any.
func (r *Exchanger) CommitWithoutReceipt() (toServer []byte) {
	if !r.InterceptsAnswers() {
		return nil
	}
	return r.exchange.ReleaseCommitEarly()
}
