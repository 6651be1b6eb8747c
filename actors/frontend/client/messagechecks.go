package client

import (
	"fmt"

	"fencepost/actors/backend/prepared"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// This file has the checks that a client's message must pass before any server gets it. An error from these checks ends the session.

const (
	// maxNamedParseBytes bounds the Parse of a named statement, whose text must be kept.
	maxNamedParseBytes = prepared.MaxClientBytes
	// maxNameBytes bounds the names at the beginning of a Bind or Parse.
	maxNameBytes = 32 << 10
)

// NeedsMoreBytes reports whether more of a message must arrive before it can be sent on a shared connection. SQL of ordinary length must be
// analysed first, and the name of a statement may have to be replaced. All other messages are forwarded in pieces.
func NeedsMoreBytes(m request.Message) (bool, *pgerr.Error) {
	if m.IsComplete() || !m.HasValidSize() {
		return false, nil
	}
	switch {
	case m.Type == wire.MsgQuery:
		return !m.IsTooLongToAnalyse(), nil
	case m.Type == wire.MsgBind:
		_, hasNames := m.AsBind()
		return awaitsNames(m, hasNames)
	case m.Type == wire.MsgParse && m.IsTooLongToAnalyse():
		parse, _ := m.AsParse()
		if len(parse.Name) > 0 && m.BodySize > maxNamedParseBytes {
			return false, pgerr.StatementTooLong(maxNamedParseBytes)
		}
		return awaitsNames(m, parse.Text != nil)
	}
	return m.CanNameStatement(), nil
}

func awaitsNames(m request.Message, hasNames bool) (bool, *pgerr.Error) {
	if !hasNames && len(m.Body) >= maxNameBytes {
		return false, pgerr.StatementTooLong(maxNameBytes)
	}
	return !hasNames, nil
}

// ScanDiscardedMessage scans the next piece of a message that is not sent to any server, and checks its header as a server would.
func ScanDiscardedMessage(scanner *wire.Scanner, p []byte) (fragment wire.Fragment, n int, e *pgerr.Error) {
	fragment, n, err := scanner.Next(p)
	if err == nil && fragment.First {
		err = checkMessageHeader(&fragment)
	}
	return fragment, n, pgerr.As(err)
}

// checkMessageHeader checks that a client may send this type of message, and that its length is within PostgreSQL's limit for the type.
func checkMessageHeader(m *wire.Fragment) error {
	limit := wire.ClientMessageLimit(m.Type)
	switch {
	case limit == 0:
		return UnexpectedMessageError(m.Type)
	case m.Len > limit:
		return pgerr.ProtocolViolation(fmt.Sprintf("invalid message length %d for message type %s", m.Len, FormatMessageType(m.Type)))
	}
	return nil
}

// UnexpectedMessageError is the error for a message that the protocol does not allow at this point.
func UnexpectedMessageError(messageType byte) *pgerr.Error {
	return pgerr.ProtocolViolation("unexpected message type " + FormatMessageType(messageType))
}

// FormatMessageType returns the type of a message in a form that is safe in an error text.
func FormatMessageType(messageType byte) string {
	if messageType > ' ' && messageType < 0x7f {
		return fmt.Sprintf("%q", messageType)
	}
	return fmt.Sprintf("0x%02x", messageType)
}

// ParseCompleteMessage is an encoded ParseComplete.
var ParseCompleteMessage = []byte{wire.MsgParseComplete, 0, 0, 0, 4}

// SkipIgnoredMessages drops the messages at the front of p that an idle server would not answer, and returns the rest. These are Flush, and
// the remaining messages of a COPY that has failed.
func SkipIgnoredMessages(scanner *wire.Scanner, p []byte) ([]byte, *pgerr.Error) {
	for len(p) > 0 {
		if scanner.AtBoundary() {
			switch messageType := p[0]; {
			case len(p) < wire.HeaderSize, usuallyBeginsRequest(messageType):
				return p, nil
			case wire.ClientMessageLimit(messageType) == 0 || messageType == wire.MsgPasswordResponse:
				return nil, UnexpectedMessageError(messageType)
			case !IsIgnoredWhenIdle(messageType):
				return p, nil
			}
		}
		_, n, e := ScanDiscardedMessage(scanner, p)
		if e != nil {
			return nil, e
		}
		p = p[n:]
	}
	return nil, nil
}

func usuallyBeginsRequest(messageType byte) bool {
	return messageType == wire.MsgQuery || messageType == wire.MsgParse || messageType == wire.MsgBind
}

// IsIgnoredWhenIdle reports whether an idle server drops a message of this type without an answer.
func IsIgnoredWhenIdle(messageType byte) bool {
	switch messageType {
	case wire.MsgCopyData, wire.MsgCopyDone, wire.MsgCopyFail, wire.MsgFlush:
		return true
	}
	return false
}
