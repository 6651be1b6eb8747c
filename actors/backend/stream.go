package backend

import (
	"errors"
	"fmt"
	"io"

	"fencepost/internal/eventloop"
	"fencepost/internal/wire"
)

// This file follows the server's bytes. They arrive in chunks that may begin and end anywhere in a message. Most of them are only
// scanned, and go to the holder as they are. answers.go reads the few messages whose bodies matter, and edits.go deals with those that
// the client must not get as they are.
//
// These terms come from other files:
//   - A prelude is the statements that give the connection a client's settings, sent in front of its request (prelude.go).
//   - A report is a ParameterStatus message.
//   - A fence is Fencepost's query that checks whether the server is still a writable primary (fence.go).
//   - A standby stands in when it serves a read for a client that has asked for the primary (standin.go).
//   - The last word is the error or warning with which a server announces its shutdown (lastword.go).
//   - The screen keeps the news of a commit from a client whose request Fencepost has cancelled (screen.go).

var (
	errDesync  = errors.New("the server's responses do not match the requests")
	errGoodbye = errors.New("the server ended an idle connection")
)

// OnData implements eventloop.Handler.
func (b *Backend) OnData(_ eventloop.Conn, p []byte) {
	if b.Yielded() != 0 {
		b.finishMessage(p)
		return
	}
	if b.standsIn() {
		b.receiveOrHold(p)
		return
	}
	b.receiveUnheld(p)
}

func (b *Backend) receiveUnheld(p []byte) {
	if b.IsExchanging() {
		b.receiveInExchange(p)
		return
	}
	if b.guardsWrite() { // a standby may have been promoted unnoticed, and must not acknowledge a write
		b.receiveGuarded(p)
		return
	}
	b.receive(p)
}

// OnDrained implements eventloop.Handler.
func (b *Backend) OnDrained(eventloop.Conn) {
	if b.phase == held {
		b.holding.holder.ServerDrained()
	}
}

// OnClosed implements eventloop.Handler.
func (b *Backend) OnClosed(_ eventloop.Conn, err error) {
	if errors.Is(err, io.EOF) {
		err = errors.New("server closed the connection")
	}
	b.end(b.terminated, err)
}

// receive looks ahead in a chunk for errors after which the client's request may be sent to another server. The client must get
// nothing of such a chunk. Any other chunk is delivered.
func (b *Backend) receive(p []byte) {
	if b.standsIn() && b.interceptStandby(p) {
		return
	}
	// An error or a notice ends with a zero byte and a ReadyForQuery does not, so most chunks need no look.
	mayEndWithError := len(p) > 0 && p[len(p)-1] == 0
	if mayEndWithError && b.holding.lease != nil {
		if word, found := findLastWord(b.scanner, p, b.isStandbysOwn); found {
			b.withholdLastWord(p, word)
			return
		}
	}
	b.deliver(p)
}

// deliver notes what the server has sent and passes it on, in one or more parts.
func (b *Backend) deliver(p []byte) {
	for len(p) > 0 && b.phase != gone {
		wasInPrelude := b.InPrelude()
		var seen Seen
		forClient, n, err := b.takePart(p, &seen)
		if err != nil {
			b.endGarbled(err)
			return
		}
		if n == 0 { // the next message must be seen whole
			b.conn.Stash(p)
			return
		}
		p = p[n:]
		switch b.phase {
		case held:
			// The holder sends no second request during a prelude, so it must hear of its end even if no answer follows yet.
			preludeEnded := wasInPrelude && !b.InPrelude() && len(p) == 0
			b.passToHolder(forClient, seen, preludeEnded)
		case cleaning:
			b.cleanProgress(seen)
		case fencing:
			if seen.Ready > 0 {
				b.fenceDone()
			}
		}
	}
}

// takePart notes the first n bytes of p, and returns what the client gets for them.
func (b *Backend) takePart(p []byte, seen *Seen) (forClient []byte, n int, err error) {
	if b.InPrelude() || b.mayNeedEdit(p[0], b.expectsEdits()) && b.needsEdit(p) {
		return b.edit(p, seen)
	}
	n, err = b.scan(p, seen)
	return p[:n], n, err
}

func (b *Backend) passToHolder(p []byte, seen Seen, evenIfEmpty bool) {
	if b.prelude.mutesReports && len(p) > 0 {
		p = b.withoutReports(p, &seen)
	}
	if b.holding.screen != nil && !seen.Skipped {
		p = b.screened(p, &seen)
		evenIfEmpty = true
	}
	// The holder also waits for two things that have no bytes for the client: the answers to our own Describes, and a failed prelude.
	hasNews := len(p) > 0 || seen.Described || seen.Skipped
	if hasNews || evenIfEmpty {
		b.holding.holder.ServerData(p, seen)
	}
}

// endGarbled closes a connection whose server has sent something that answers no request.
func (b *Backend) endGarbled(err error) {
	b.garbled = true
	if !errors.Is(err, errGoodbye) {
		b.deps.Log.Error().Err(err).Uint64("backend", b.id).Str("host", b.target.Host).Msg("server protocol violation")
	}
	b.end(false, err)
}

// scan notes messages that go to the client as they are, and returns how many bytes of p these have. It stops
//   - before a message that needs an edit, or that must be seen whole and is not;
//   - after a command tag that the holder must know of before anything else is noted;
//   - after a ReadyForQuery that leaves the connection idle. The holder may give the backend back there, and what follows, such as the
//     FATAL error of a server that shuts down, is then not for its client.
func (b *Backend) scan(p []byte, seen *Seen) (n int, err error) {
	var f wire.Fragment
	expectsEdits := b.expectsEdits() // only a holder can begin that, so it does not become true during a scan
	for n < len(p) {
		if b.mayNeedEdit(p[n], expectsEdits) && b.stopsScan(p[n:]) {
			break
		}
		fragmentLen, err := b.scanner.Scan(p[n:], &f)
		if err != nil {
			return n, err
		}
		n += fragmentLen
		if f.First && f.Len > maxShortMessage && !mayBeLong(f.Type) {
			return n, fmt.Errorf("%w: %d bytes of type %q", errDesync, f.Len, f.Type)
		}
		if wire.IsRow(f.Type) && b.phase == held { // the commonest case by far
			seen.Rows = true
			if !expectsEdits {
				n += wire.RowsLen(p[n:]) // a row that has not ended leaves nothing of p
			}
			continue
		}
		endsPart, err := b.noteFragment(&f, seen, expectsEdits)
		if err != nil {
			return n, err
		}
		if endsPart {
			break
		}
	}
	seen.Boundary = b.scanner.AtBoundary()
	return n, nil
}

// noteFragment notes a piece of a message, and reports whether the scan must stop after it.
func (b *Backend) noteFragment(f *wire.Fragment, seen *Seen, expectsEdits bool) (endsPart bool, err error) {
	switch f.Type {
	case 0: // a part of a header
		return false, nil
	case wire.MsgDataRow, wire.MsgCopyData:
		seen.Rows = true
		return false, b.noteRow(f, seen)
	case wire.MsgParameterStatus, wire.MsgErrorResponse:
		return false, b.readBody(f, seen)
	case wire.MsgReadyForQuery:
		err := b.readBody(f, seen)
		return f.Last && (b.tracker.Idle() || b.prelude.mutesReports), err
	}
	if f.First {
		if expectsEdits && b.statements.IsDescriptionToRead(f.Type) {
			b.statements.Described(f.Type, f.Body)
		}
		if !b.trackAnswer(f.Type) {
			return false, fmt.Errorf("%w: unexpected %q", errDesync, f.Type)
		}
	}
	if f.Type == wire.MsgNoticeResponse || f.Type == wire.MsgCommandComplete && b.readsTag(f, seen) {
		err := b.readBody(f, seen)
		return seen.StatementsDropped || seen.Channels != 0, err
	}
	return false, nil
}

// readsTag reports whether the tag of a CommandComplete is worth reading. The tag COMMIT matters only in a transaction with DDL.
func (b *Backend) readsTag(f *wire.Fragment, seen *Seen) bool {
	if mayHaveNotableTag(f) || seen.Defined || seen.Dropped {
		return true
	}
	if string(f.Body) != "COMMIT\x00" {
		return false
	}
	return b.holding.lease != nil && b.holding.lease.MayChangeCatalog()
}

// noteRow takes a piece of a row or of COPY data. Without a client's request, only a fence can have asked for a row.
func (b *Backend) noteRow(f *wire.Fragment, seen *Seen) error {
	switch {
	case b.phase == fencing && f.Type == wire.MsgDataRow:
		return b.readBody(f, seen)
	case b.phase == fencing, b.phase == idle:
		return fmt.Errorf("%w: rows without a query", errDesync)
	}
	return nil
}

// trackAnswer notes a message in the tracker, and reports false if the server cannot have meant it. An idle connection may only get
// messages that answer nothing.
func (b *Backend) trackAnswer(messageType byte) bool {
	switch b.phase {
	case idle:
		return messageType == wire.MsgNoticeResponse || messageType == wire.MsgNotificationResponse
	case fencing:
		return answersFence(messageType) && b.tracker.Received(messageType)
	}
	return b.statements.Answered(messageType)
}

// maxShortMessage is the longest message of a type that is never long. Without this limit, a server that does not speak the protocol,
// such as one that sends an HTTP error page, would be waited for until gigabytes had come.
const maxShortMessage = 30000

// mayBeLong is libpq's rule for the same (VALID_LONG_MESSAGE_TYPE in fe-protocol3.c). It adds the description of a statement with many
// parameters, which other drivers accept.
func mayBeLong(messageType byte) bool {
	switch messageType {
	case wire.MsgRowDescription, wire.MsgDataRow, wire.MsgCopyData, wire.MsgFunctionCallResponse, wire.MsgErrorResponse,
		wire.MsgNoticeResponse, wire.MsgNotificationResponse, wire.MsgParameterDescription:
		return true
	}
	return false
}
