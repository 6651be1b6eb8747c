package backend

import (
	"fmt"

	"fencepost/actors/backend/receipt"
	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// This file connects Backend.Receipts, which gets a transaction's ID before its commit, to the socket and to the holder.

// feedReceiptExchange passes answers to the receipt exchange until the exchange is over, and returns how many answers were consumed.
func (b *Backend) feedReceiptExchange(answers conversation.Answers) (taken int) {
	now := b.clock.Now()
	for taken < len(answers) && b.Receipts.InterceptsAnswers() && b.phase != gone {
		a := &answers[taken]
		if isFatalErrorResponse(a) {
			b.Receipts.NoteFatalError()
			b.Receipts.DeliverClientAnswers(b.deliverFromReceiptExchange)
			return taken + b.deliver(answers[taken:], 1)
		}
		circumstances := receipt.ConnState{Now: now, Outstanding: b.conversation.PendingCount(), ClientHasCancelled: b.holding.clientRequestedCancel}
		toServer, isTooLong := b.Receipts.FeedAnswer(a, circumstances)
		b.writeReceiptMessages(toServer)
		if isTooLong {
			b.endGarbled(fmt.Errorf("%w: a very long answer to the query for the transaction ID", errDesync))
		}
		taken++
	}
	b.Receipts.DeliverClientAnswers(b.deliverFromReceiptExchange)
	return taken
}

func (b *Backend) deliverFromReceiptExchange(answers conversation.Answers) (taken int) {
	if b.phase == gone {
		return len(answers)
	}
	return b.deliver(answers, b.countPassingAnswers(answers, commitFilterRule))
}

func isFatalErrorResponse(a *conversation.Answer) bool {
	return a.Type == wire.MsgErrorResponse && isFatal(string(a.ErrorFields().Severity))
}

// writeReceiptMessages sends messages of the receipt exchange to the server. p may be empty.
func (b *Backend) writeReceiptMessages(p []byte) {
	if len(p) == 0 {
		return
	}
	if b.phase == held && b.Outdated() {
		b.conn.Hold(true)
	}
	b.conn.Write(p)
}
