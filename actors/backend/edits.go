package backend

import (
	"encoding/binary"

	"fencepost/actors/backend/session"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file deals with the server's messages that the client must not get as they are, or not together with others:
//   - answers to the Parse, Describe and Close messages that Fencepost has added for prepared statements;
//   - errors that speak of a statement by Fencepost's name for it;
//   - notifications, while the session listens to channels;
//   - reports of parameters that would show a client that a standby serves it;
//   - answers to the prelude, which are the statements that give the connection the client's settings before its request.
//
// Everything else is passed on unchanged by scan. A backend is in phase held while a client uses it.

// maxEdited bounds a message that is edited. The longest is the description of a statement with as many parameters, or columns, as
// PostgreSQL allows.
const maxEdited = 512 << 10

var deallocated = wire.AppendCommandComplete(nil, "DEALLOCATE")

// expectsEdits reports whether a message of any type may need an edit, because an added message is unanswered or the session listens.
func (b *Backend) expectsEdits() bool { return b.tracker.Watched() || b.listens }

// mayNeedEdit is the cheap check that comes before needsEdit and stopsScan. next is the next byte of the stream.
func (b *Backend) mayNeedEdit(next byte, expectsEdits bool) bool {
	suspect := expectsEdits || next == wire.MsgErrorResponse || next == wire.MsgParameterStatus
	return suspect && b.scanner.AtBoundary()
}

// needsEdit reports whether the message that p begins with must go through edit.
func (b *Backend) needsEdit(p []byte) bool {
	switch messageType := p[0]; {
	case b.statements.Edited(messageType): // it answers a message that Fencepost has added
		return true
	case messageType == wire.MsgNotificationResponse:
		return b.listens && b.phase == held
	case messageType == wire.MsgParameterStatus:
		return b.standsIn() && b.phase == held // a standby serves a read in place of the primary
	case messageType == wire.MsgErrorResponse:
		body, isWhole := wholeBody(p)
		return isWhole && b.statements.Misnames(body)
	case b.statements.IsDescriptionToRead(messageType):
		// It needs no change, but scan can read it only if it is whole. edit makes the caller wait for the rest.
		_, isWhole := wholeBody(p)
		return !isWhole
	}
	return false
}

// stopsScan reports whether scan must stop before the message that p begins with.
func (b *Backend) stopsScan(p []byte) bool {
	// A client must not hear that its LISTEN is done before Fencepost's shared connection listens too. Its session withholds the
	// ReadyForQuery until then, and so must get that message in one piece.
	awaitsReady := b.listens && b.phase == held && p[0] == wire.MsgReadyForQuery
	if awaitsReady && len(p) <= wire.HeaderSize {
		return true
	}
	return b.needsEdit(p) || b.awaitsRestOfError(p)
}

// wholeBody returns the body of the message that p begins with, if all of it is there.
func wholeBody(p []byte) (body []byte, isWhole bool) {
	for m := range wire.Messages(p) {
		return m.Body, true
	}
	return nil, false
}

// edit takes the message that p begins with, and returns what the client gets for it. It notes in seen what the client's session must
// know. n is the number of bytes that it has consumed, and 0 while the message is incomplete.
func (b *Backend) edit(p []byte, seen *Seen) (forClient []byte, n int, err error) {
	if len(p) < wire.HeaderSize {
		return nil, 0, nil
	}
	n = 1 + int(binary.BigEndian.Uint32(p[1:]))
	if n < wire.HeaderSize || n > maxEdited {
		return nil, n, errDesync
	}
	if len(p) < n {
		return nil, 0, nil
	}
	seen.Boundary = true
	m := wire.Message{Type: p[0], Body: p[wire.HeaderSize:n], Whole: p[:n]}
	switch {
	case b.InPrelude():
		forClient, err = b.preludeAnswer(m, seen)
	case m.Type == wire.MsgNotificationResponse:
		seen.Channels = Notified
		forClient = m.Whole
	case m.Type == wire.MsgParameterStatus:
		b.parameterStatus(m.Body, seen)
		if !b.revealsStandby(m.Body) {
			forClient = m.Whole
		}
	case m.Type == wire.MsgErrorResponse:
		forClient = b.errorForClient(m)
		err = b.errorResponse(m.Body, seen)
	default:
		forClient, err = b.answerToAddedMessage(m, seen)
	}
	return forClient, n, err
}

// errorForClient returns the error that the client would have got on a connection of its own.
func (b *Backend) errorForClient(m wire.Message) []byte {
	fields, _ := wire.ErrorFields(m.Body)
	if string(fields.Severity) != pgerr.SeverityError {
		return m.Whole
	}
	// To refuse a message in its proper turn, Fencepost sends the server one that must fail. Its own error replaces the server's here.
	if e := b.statements.Refusal(string(fields.Code)); e != nil {
		return wire.AppendError(nil, e)
	}
	if b.statements.Misnames(m.Body) {
		return b.statements.Renamed(m.Body)
	}
	return m.Whole
}

// answerToAddedMessage takes the answer to a message that the client has not sent in this form.
func (b *Backend) answerToAddedMessage(m wire.Message, seen *Seen) (forClient []byte, err error) {
	answered := b.tracker.Head()
	if answered == session.InjectedDescribe {
		b.statements.Described(m.Type, m.Body)
	}
	wasExpected := b.statements.Answered(m.Type) // this takes the message off the list of unanswered ones
	if !wasExpected {
		return nil, errDesync
	}
	awaitsMoreDescriptions := b.statements.Asked()
	seen.Described = answered == session.InjectedDescribe && !awaitsMoreDescriptions
	if answered == session.Deallocate { // the client's DEALLOCATE went to the server as a Close
		return deallocated, nil
	}
	return nil, nil
}
