package backend

import (
	"fmt"
	"slices"
	"time"

	"fencepost/internal/conversation"
	"fencepost/internal/outcome"
	"fencepost/internal/wire"
)

// With resolve_commits, the server's messages go through an outcome.Exchange while that takes a transaction's receipt. The conversation knows
// only the client's messages, and hears of an answer only when the exchange passes it on. The backend runs the exchange, and not its
// holder, because a write must still commit if its client says Terminate without waiting for the answer.

// receipts is there once the connection has served a client with resolve_commits.
type receipts struct {
	// server is the zero value if the connection can give no receipts.
	server       outcome.Server
	limits       outcome.Limits
	exchange     outcome.Exchange
	spareAnswers conversation.Answers
	// isReading is set once the exchange has been given a message. Answers to a prelude, and the rest of an earlier message, come first.
	isReading bool
	// isAbandoned is set when the exchange must send nothing more.
	isAbandoned bool
	// isPrepared is set while the server has the receipt's statement. unprepared counts the receipts that were taken without it.
	isPrepared bool
	unprepared int
	// failedAt is when a receipt has last failed for another reason than the client's cancel.
	failedAt time.Time
	// problem is that of the last exchange, until TakeReceiptProblem.
	problem outcome.Problem
}

// pauseAfterFailure is how long a connection takes no receipts after one has failed. The cause, such as a very short statement_timeout,
// would otherwise fail the next write too.
const pauseAfterFailure = time.Minute

// AvoidsReceipts reports whether requests must now run as the client sends them.
func (b *Backend) AvoidsReceipts() bool {
	return b.loop.Now().Before(b.receipts.failedAt.Add(pauseAfterFailure))
}

// TakeReceiptProblem returns, once, why the last exchange has brought no receipt.
func (b *Backend) TakeReceiptProblem() outcome.Problem {
	problem := b.receipts.problem
	b.receipts.problem = outcome.NoProblem
	return problem
}

func (b *Backend) noteReceiptProblem(problem outcome.Problem) {
	if problem == outcome.ReceiptFailed {
		if b.holding.wantsCancel {
			return
		}
		b.receipts.failedAt = b.loop.Now()
	}
	b.receipts.problem = problem
}

// NoteServer keeps the result of outcome.ServerQuery for the life of the connection.
func (b *Backend) NoteServer(server outcome.Server, limits outcome.Limits) {
	b.receipts = &receipts{server: server, limits: limits}
}

// Server returns what NoteServer was given, if it was called.
func (b *Backend) Server() (server outcome.Server, isNoted bool) {
	if b.receipts == nil {
		return outcome.Server{}, false
	}
	return b.receipts.server, true
}

// BeginExchange is outcome.Exchange.Begin. The holder must note the client's message in the conversation as usual, and must send nothing but
// Flush while the backend IsExchanging.
func (b *Backend) BeginExchange(out []byte, form outcome.Form, message []byte, holdsAnswers bool) []byte {
	b.receipts.isReading = false
	if form != outcome.PlainCommit && !b.receipts.isPrepared {
		b.receipts.unprepared++
	}
	options := outcome.Options{HoldsAnswers: holdsAnswers, IsPrepared: b.receipts.isPrepared, MayBeSkipped: b.HasPrelude(), Limits: b.receipts.limits}
	return b.receipts.exchange.Begin(out, form, message, options)
}

// prepareReceiptAfter is the number of receipts that make a round trip for outcome.Preparation worth while.
const prepareReceiptAfter = 100

// WantsPreparedReceipt reports whether outcome.Preparation is due.
func (b *Backend) WantsPreparedReceipt() bool { return b.receipts.unprepared >= prepareReceiptAfter }

// ReceiptPreparation is the outcome.Preparation for this connection.
func (b *Backend) ReceiptPreparation() []byte { return outcome.Preparation(b.receipts.limits) }

// NotePreparation takes the result of outcome.Preparation.
func (b *Backend) NotePreparation(hasSucceeded bool) {
	b.receipts.isPrepared = hasSucceeded
	b.receipts.unprepared = 0
}

// DoubtPreparedReceipt is called for all that may deallocate statements. A receipt that fails would fail the client's transaction.
func (b *Backend) DoubtPreparedReceipt() {
	if b.receipts != nil {
		b.receipts.isPrepared = false
	}
}

// Exchange is the present or last one. The caller must not change it.
func (b *Backend) Exchange() *outcome.Exchange { return &b.receipts.exchange }

// IsExchanging reports whether an exchange is under way.
func (b *Backend) IsExchanging() bool { return b.receipts != nil && b.receipts.exchange.IsUnderWay() }

// AbandonExchange sees to it that a commit which is still held back is never sent. The connection must then be closed.
func (b *Backend) AbandonExchange() {
	if b.IsExchanging() {
		b.receipts.isAbandoned = true
	}
}

func (b *Backend) hasAbandonedExchange() bool { return b.receipts != nil && b.receipts.isAbandoned }

// feedExchange gives the exchange answers until it is over, and returns how many it has taken.
func (b *Backend) feedExchange(answers conversation.Answers) (taken int) {
	for taken < len(answers) && b.readsForExchange() {
		a := &answers[taken]
		if endsSession(a) {
			b.receipts.exchange.Skip()
			b.deliverDue()
			return taken + b.deliver(answers[taken:], 1)
		}
		b.feedAnswer(a)
		taken++
	}
	b.deliverDue()
	return taken
}

func (b *Backend) readsForExchange() bool {
	return b.IsExchanging() && !b.receipts.isAbandoned && b.phase != gone
}

func (b *Backend) feedAnswer(a *conversation.Answer) {
	r := b.receipts
	if !r.isReading {
		r.isReading = true
		r.exchange.Expect(b.conversation.Outstanding())
	}
	m := wire.Message{Type: a.Type, Body: a.Body(), Whole: a.Bytes}
	hadProblem := r.exchange.Problem() != outcome.NoProblem
	b.writeForExchange(r.exchange.Take(m))
	if !hadProblem && r.exchange.Problem() != outcome.NoProblem {
		b.noteReceiptProblem(r.exchange.Problem())
	}
	if a.IsUnfinished && !r.exchange.Spill(m) {
		b.endGarbled(fmt.Errorf("%w: a very long answer to the query for the transaction ID", errDesync))
	}
}

// deliverDue passes on the answers that the exchange has made for the client's own messages.
func (b *Backend) deliverDue() {
	r := b.receipts
	if r.isAbandoned {
		return
	}
	due := r.exchange.Due()
	all := conversation.Split(r.spareAnswers, due)
	answers := all
	for len(answers) > 0 && b.phase != gone {
		noted := b.deliver(answers, b.gate(answers, screenRule))
		if noted == 0 {
			r.exchange.PutBack(due[len(due)-answers.Size():])
			break
		}
		answers = answers[noted:]
	}
	r.spareAnswers = spare(all, due)
}

func endsSession(a *conversation.Answer) bool {
	return a.Type == wire.MsgErrorResponse && isFatal(string(a.ErrorFields().Severity))
}

// skipExchange is called for an error. One that has not come through the exchange makes the server skip its messages.
func (b *Backend) skipExchange() {
	if b.IsExchanging() && !b.receipts.isReading {
		b.writeForExchange(b.receipts.exchange.Skip())
	}
}

// commitWithoutReceipt is called when the client does not take its rows, after which the receipt would come.
func (b *Backend) commitWithoutReceipt() {
	if b.readsForExchange() && !b.InPrelude() {
		b.writeForExchange(b.receipts.exchange.StopWaiting())
	}
}

func (b *Backend) writeForExchange(p []byte) {
	if len(p) == 0 {
		return
	}
	if b.phase == held && b.Outdated() {
		b.conn.Hold(true)
	}
	b.conn.Write(p)
}

// UndeliveredAnswer returns what the client would still have got from an abandoned exchange, if its commit had been answered. It leaves
// out the reports of parameters, which concern the lost session.
func (b *Backend) UndeliveredAnswer() (answer []byte) {
	x := b.Exchange()
	open := b.conversation.OpenMessages()
	hasTag := false
	for m := range wire.Messages(x.Held()) {
		isAsynchronous := m.Type == wire.MsgNoticeResponse || m.Type == wire.MsgNotificationResponse
		answersOurs := len(open) > 0 && open[0].Owner.IsHidden()
		if isAsynchronous || !answersOurs && m.Type != wire.MsgParameterStatus {
			answer = append(answer, m.Whole...)
		}
		hasTag = hasTag || m.Type == wire.MsgCommandComplete
		if outcome.EndsAnswer(m.Type) && len(open) > 0 && open[0].Type != wire.MsgQuery {
			open = open[1:]
		}
	}
	if slices.Contains(open, conversation.Message{Type: wire.MsgQuery}) && !hasTag && !x.Form().IsAutocommit() {
		answer = wire.AppendCommandComplete(answer, "COMMIT")
	}
	for _, message := range open {
		if message.Owner == conversation.Holder || message.Owner == conversation.Followed {
			answer = appendAnswerOfCommit(answer, message.Type)
		}
	}
	return answer
}

// appendAnswerOfCommit appends what every server says to one of the messages that run a COMMIT.
func appendAnswerOfCommit(out []byte, message byte) []byte {
	switch message {
	case wire.MsgParse:
		return append(out, wire.MsgParseComplete, 0, 0, 0, 4)
	case wire.MsgBind:
		return append(out, wire.MsgBindComplete, 0, 0, 0, 4)
	case wire.MsgClose:
		return append(out, wire.MsgCloseComplete, 0, 0, 0, 4)
	case wire.MsgDescribe:
		return append(out, wire.MsgNoData, 0, 0, 0, 4)
	case wire.MsgExecute:
		return wire.AppendCommandComplete(out, "COMMIT")
	case wire.MsgSync, wire.MsgQuery:
		return wire.AppendReadyForQuery(out, wire.TxIdle)
	}
	return out
}
