package backend

import (
	"errors"
	"io"

	"fencepost/internal/conversation"
	"fencepost/internal/eventloop"
)

// This file takes the server's bytes to their owners:
//
//	chunk --Cut--> answers --gate.go--> those that may pass now --answers.go--> the holder, a cleaning, a fence, or nobody
//
// What does not pass is left unread, in the socket's stash. Nothing of it is noted, so for everybody else the server has not answered
// yet, and the request can still go to another server.

var (
	errDesync  = errors.New("the server's responses do not match the requests")
	errGoodbye = errors.New("the server ended an idle connection")
)

const (
	// maxSpareAnswers bounds the memory that a connection keeps for the answers of one chunk, at 32 bytes for each.
	maxSpareAnswers = 512
	// maxSpareBytes is above the size of the event loop's own buffers, which stay in memory anyway.
	maxSpareBytes = 128 << 10
)

// OnData implements eventloop.Handler.
func (b *Backend) OnData(_ *eventloop.Conn, chunk []byte) {
	if b.hasAbandonedExchange() {
		return
	}
	rows := conversation.WholeRows
	if b.holding.client != nil && !b.IsExchanging() {
		rows = conversation.RowsInPieces
	}
	answers, incomplete, err := b.conversation.Cut(b.spareAnswers, chunk, rows)
	unread := b.receive(answers).Size() + len(incomplete)
	b.spareAnswers = spare(answers, chunk)
	switch {
	case b.phase == gone:
	case err != nil:
		b.endGarbled(err)
	case b.hasFinishedYielding():
		b.end(true, yieldErrors[b.Yielded()])
	case unread > 0:
		b.conn.Stash(chunk[len(chunk)-unread:])
	}
}

// spare returns the memory of answers for the next chunk. They must not keep a large chunk in memory.
func spare(answers conversation.Answers, chunk []byte) conversation.Answers {
	if cap(answers) > maxSpareAnswers || cap(chunk) > maxSpareBytes {
		return nil
	}
	return answers[:0]
}

// OnDrained implements eventloop.Handler.
func (b *Backend) OnDrained(*eventloop.Conn) {
	if b.phase == held {
		b.holding.holder.ServerDrained()
	}
}

// OnClosed implements eventloop.Handler.
func (b *Backend) OnClosed(_ *eventloop.Conn, err error) {
	if errors.Is(err, io.EOF) {
		err = errors.New("server closed the connection")
	}
	if b.isUnwarnedAtWork() {
		b.endAfterCrashWarnings(err)
		return
	}
	if b.terminated { // A process closes its socket last, when it has released its locks.
		b.reportCleaned(true)
	}
	b.end(b.terminated, err)
}

// receive returns the answers that must wait.
func (b *Backend) receive(answers conversation.Answers) (waiting conversation.Answers) {
	for len(answers) > 0 && b.phase != gone {
		var taken int
		switch {
		case !b.IsExchanging() || b.InPrelude():
			taken = b.deliver(answers, b.gate(answers, allRules))
		case answers[0].Continues: // The exchange has passed on the beginning of this message, and must see what follows it.
			taken = b.deliver(answers, 1)
		default:
			taken = b.feedExchange(answers[:b.gate(answers, lastWordRule)])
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
	var seen Seen
	wasInPrelude := b.InPrelude()
	kept := 0
	for ; noted < n && !seen.endsPart; noted++ {
		if b.phase == held && kept == noted {
			plain, hasRows := b.conversation.ReceivedPlain(answers[noted:n])
			seen.Rows = seen.Rows || hasRows
			noted += plain
			kept += plain
			if noted == n {
				break
			}
		}
		a := &answers[noted]
		if b.isOwnNotification(a) && noted > 0 {
			break
		}
		isForHolder, err := b.note(a, &seen)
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
		if seen.Ready > 0 && b.prelude.mutesReports {
			forHolder = b.endMutedReports(forHolder, &seen)
		}
		b.liftScreenIfAnswered()
		// The holder sends no second request during a prelude, so it must hear of its end even if no answer follows yet.
		endsPrelude := wasInPrelude && !b.InPrelude() && noted == len(answers)
		hasOtherNews := seen.Described || seen.Skipped || endsPrelude
		if len(forHolder) > 0 || hasOtherNews {
			b.holding.holder.ServerData(forHolder, seen)
		}
	case b.phase == cleaning:
		b.cleanProgress(seen)
	case b.phase == fencing && seen.Ready > 0:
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
