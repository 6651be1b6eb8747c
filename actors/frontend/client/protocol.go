package client

import (
	"fmt"

	"fencepost/actors/backend/prepared"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// This file has the checks that a client's message must pass before any server gets it. Their errors end the session.

const (
	// maxNamedStatement bounds the Parse of a named statement, whose text must be kept.
	maxNamedStatement = prepared.MaxClientBytes
	// maxStatementNames bounds the names at the beginning of a Bind or Parse.
	maxStatementNames = 32 << 10
)

// AwaitsMoreBytes reports whether more of a message must arrive before it can be sent to a shared connection. A text of ordinary length
// is read first, and the name of a statement may have to be replaced. Everything else goes on in pieces.
func AwaitsMoreBytes(m request.Message) (bool, *pgerr.Error) {
	if m.IsWhole() || !m.HasValidSize() {
		return false, nil
	}
	switch {
	case m.Type == wire.MsgQuery:
		return !m.IsLong(), nil
	case m.Type == wire.MsgBind:
		_, hasNames := m.Bind()
		return awaitsNames(m, hasNames)
	case m.Type == wire.MsgParse && m.IsLong():
		parse, _ := m.Parse()
		if len(parse.Name) > 0 && m.Size > maxNamedStatement {
			return false, pgerr.StatementTooLong(maxNamedStatement)
		}
		return awaitsNames(m, parse.Text != nil)
	}
	return m.NamesStatement(), nil
}

func awaitsNames(m request.Message, hasNames bool) (bool, *pgerr.Error) {
	if !hasNames && len(m.Body) >= maxStatementNames {
		return false, pgerr.StatementTooLong(maxStatementNames)
	}
	return !hasNames, nil
}

// ScanDropped takes the next piece of a message that no server gets, and checks its header as a server would.
func ScanDropped(scanner *wire.Scanner, p []byte) (fragment wire.Fragment, n int, e *pgerr.Error) {
	fragment, n, err := scanner.Next(p)
	if err == nil && fragment.First {
		err = allowed(&fragment)
	}
	return fragment, n, pgerr.As(err)
}

// allowed holds a message against PostgreSQL's limits for its type.
func allowed(m *wire.Fragment) error {
	limit := wire.ClientMessageLimit(m.Type)
	switch {
	case limit == 0:
		return Unexpected(m.Type)
	case m.Len > limit:
		return pgerr.ProtocolViolation(fmt.Sprintf("invalid message length %d for message type %s", m.Len, Printable(m.Type)))
	}
	return nil
}

// Unexpected is the error for a message that the protocol does not allow at this point.
func Unexpected(messageType byte) *pgerr.Error {
	return pgerr.ProtocolViolation("unexpected message type " + Printable(messageType))
}

// Printable returns the type of a message in a form that is safe in an error text.
func Printable(messageType byte) string {
	if messageType > ' ' && messageType < 0x7f {
		return fmt.Sprintf("%q", messageType)
	}
	return fmt.Sprintf("0x%02x", messageType)
}

// ParseComplete is that message.
var ParseComplete = []byte{wire.MsgParseComplete, 0, 0, 0, 4}

// DropUnanswered drops the messages at the front of p that an idle server would not answer: Flush, and those of a COPY that has failed.
func DropUnanswered(scanner *wire.Scanner, p []byte) ([]byte, *pgerr.Error) {
	for len(p) > 0 {
		if scanner.AtBoundary() {
			switch messageType := p[0]; {
			case len(p) < wire.HeaderSize, usuallyBeginsRequest(messageType):
				return p, nil
			case wire.ClientMessageLimit(messageType) == 0 || messageType == wire.MsgPasswordResponse:
				return nil, Unexpected(messageType)
			case !IsIgnoredWhenIdle(messageType):
				return p, nil
			}
		}
		_, n, e := ScanDropped(scanner, p)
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

// IsIgnoredWhenIdle reports whether an idle server drops such a message without an answer.
func IsIgnoredWhenIdle(messageType byte) bool {
	switch messageType {
	case wire.MsgCopyData, wire.MsgCopyDone, wire.MsgCopyFail, wire.MsgFlush:
		return true
	}
	return false
}
