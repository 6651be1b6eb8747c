package backend

import (
	"bytes"
	"errors"
	"io"

	"fencepost/actors/backend/cleanup"
	"fencepost/internal/conversation"
	"fencepost/internal/eventloop"
)

// This file takes the server's bytes to their owners:
//
//	chunk --SplitAnswers--> answers --answergate.go--> those that may pass now --trackanswers.go--> the holder, a cleaning, a fence, or nobody
//
// What does not pass is left unread, in the socket's stash. Nothing of it is noted, so for everybody else the server has not answered
// yet, and the request can still go to another server.

var (
	errDesync  = errors.New("the server's responses do not match the requests")
	errGoodbye = errors.New("the server ended an idle connection")
)

// OnData implements eventloop.Handler.
func (b *Backend) OnData(_ *eventloop.Conn, chunk []byte) { b.receiveChunk(chunk, true) }

// receiveChunk takes the server's next bytes. expectsMore is false if the server has closed the connection.
func (b *Backend) receiveChunk(chunk []byte, expectsMore bool) {
	if b.Receipts.IsAbandoned() {
		return
	}
	rows := conversation.BufferPartialRows
	if b.holding.client != nil && !b.Receipts.IsUnderWay() {
		rows = conversation.StreamPartialRows
	}
	answers, incomplete, err := b.conversation.SplitAnswers(b.spareAnswers, chunk, rows)
	// A client's last answer waits a few microseconds for the guard's. The connection is then back in the pool when the client goes on, so
	// the pool need not open another one for the next request.
	b.answerAwaitsGuard = expectsMore && b.phase == held && b.conversation.LacksOnlyTrailer(answers)
	unread := len(chunk)
	if !b.answerAwaitsGuard {
		unread = b.receive(answers).TotalBytes() + len(incomplete)
	}
	b.spareAnswers = answers.EmptiedForReuse(chunk)
	switch {
	case b.phase == gone:
	case err != nil:
		b.endGarbled(err)
	case b.isAbortDrainDone():
		b.end(true, readAbortErrors[b.ReadAbortCause()])
	case unread > 0:
		b.conn.Stash(chunk[len(chunk)-unread:])
	}
}

// OnDrained implements eventloop.Handler.
func (b *Backend) OnDrained(*eventloop.Conn) {
	if b.phase == held {
		b.holding.holder.ServerDrained()
	}
}

// OnClosed implements eventloop.Handler.
func (b *Backend) OnClosed(c *eventloop.Conn, err error) {
	if b.answerAwaitsGuard {
		b.receiveChunk(bytes.Clone(c.Stashed()), false)
	}
	if errors.Is(err, io.EOF) {
		err = errors.New("server closed the connection")
	}
	if b.isMidRequestWithoutWarning() {
		b.endAfterCrashWarnings(err)
		return
	}
	if b.terminated { // A process closes its socket last, when it has released its locks.
		b.reportRequestStopped(true)
	}
	b.end(b.terminated, err)
}

// receive returns the answers that must wait.
func (b *Backend) receive(answers conversation.Answers) (waiting conversation.Answers) {
	for len(answers) > 0 && b.phase != gone {
		var taken int
		switch {
		case b.conversation.IsTrailerNext():
			taken = b.receiveInTrailer(answers[:1])
		case !b.Receipts.IsUnderWay() || b.PreludeMayStillFail():
			taken = b.deliver(answers, b.countPassingAnswers(answers, allGateRules))
		case answers[0].IsContinuation: // The exchange has passed on the beginning of this message, and must see what follows it.
			taken = b.deliver(answers, 1)
		default:
			taken = b.feedReceiptExchange(answers[:b.countPassingAnswers(answers, shutdownErrorRule)])
		}
		if taken == 0 {
			break
		}
		answers = answers[taken:]
	}
	return answers
}

// deliver notes some of the first n answers, and hands those that are for the holder over in one call. It returns how many it has noted.
func (b *Backend) deliver(answers conversation.Answers, n int) (noted int) {
	var seen AnswerSummary
	wasInPrelude := b.PreludeMayStillFail()
	kept := 0
	for ; noted < n && !seen.mustDeliverNow; noted++ {
		if b.phase == held && kept == noted {
			plain, hasRows := b.conversation.ConsumeOrdinaryAnswers(answers[noted:n])
			seen.HasRows = seen.HasRows || hasRows
			noted += plain
			kept += plain
			if noted == n {
				break
			}
		}
		a := &answers[noted]
		if b.isSeparateNotification(a) && noted > 0 {
			break
		}
		isForHolder, err := b.trackAnswer(a, &seen)
		if err != nil {
			b.endGarbled(err)
			return 0
		}
		if !isForHolder {
			continue
		}
		if kept != noted {
			answers[kept] = *a
		}
		kept++
	}
	switch {
	case noted == 0:
	case b.phase == held:
		forHolder := answers[:kept:kept]
		if seen.ReadyCount > 0 && b.prelude.mutesParamStatus {
			forHolder = b.insertMutedParamStatus(forHolder, &seen)
		}
		b.endCommitFilterIfAnswered()
		// The holder sends no second request during a prelude, so it must hear of its end even if no answer follows yet.
		endsPrelude := wasInPrelude && !b.PreludeMayStillFail() && noted == len(answers)
		hasOtherNews := seen.InternalDescribesDone || seen.PreludeFailed || endsPrelude
		if len(forHolder) > 0 || hasOtherNews {
			b.holding.holder.ServerData(forHolder, seen)
		}
	case b.phase == cleaning:
		b.Cleaner.OnAnswers(cleanup.AnswerSummary{HasError: seen.HasError, HasRows: seen.HasRows, HasReadyForQuery: seen.ReadyCount > 0})
	case b.phase == fencing && seen.ReadyCount > 0:
		b.fenceDone()
	}
	return noted
}

// endGarbled closes a connection whose server has sent something that answers no request.
func (b *Backend) endGarbled(err error) {
	b.garbled = true
	if !errors.Is(err, errGoodbye) {
		b.deps.Log.Error().Err(err).Uint64("backend", b.id).Str("host", b.target.Host).Msg("server protocol violation")
	}
	b.end(false, err)
}
