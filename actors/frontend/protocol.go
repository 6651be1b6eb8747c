package frontend

import (
	"fmt"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend/prepared"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file has the checks that a client's message must pass before any server gets it. Their errors end the session.

const (
	// maxNamedStatement bounds the Parse of a named statement, whose text must be kept.
	maxNamedStatement = prepared.MaxClientBytes
	// maxStatementNames bounds the names at the beginning of a Bind or Parse.
	maxStatementNames = 32 << 10
)

// awaitsMoreBytes reports whether more of a message must arrive before it can be sent to a shared connection. A text of ordinary length
// is read first, and the name of a statement may have to be replaced. Everything else goes on in pieces.
func awaitsMoreBytes(m request.Message) (bool, *pgerr.Error) {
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

// forbids returns the error for a message that the settings do not allow. facts are those of its text, if it has one.
func (r *Route) forbids(m request.Message, facts sqltext.Facts) *pgerr.Error {
	switch {
	case r.MaxPacket > 0 && m.Len() > r.MaxPacket:
		return pgerr.PacketTooLarge()
	case m.Type == wire.MsgQuery && r.NoSimple:
		return pgerr.SimpleQueryDisabled()
	case m.HasText() && facts.Is(sqltext.SetsTarget):
		return pgerr.FeatureNotSupported("the target of a session cannot be changed").
			WithHint("Connect with options='-c " + sqltext.TargetOption + "=standby', or use SET " + sqltext.ReadsOption + ".")
	}
	return nil
}

// checkHeader returns the error for a message, at the front of p, whose type or size PostgreSQL does not accept.
func checkHeader(m request.Message, p []byte) *pgerr.Error {
	if m.Type != 0 && m.HasValidSize() {
		return nil
	}
	_, _, e := scanDropped(new(wire.Scanner), p)
	return e
}

// scanDropped takes the next piece of a message that no server gets, and checks its header as a server would.
func scanDropped(scanner *wire.Scanner, p []byte) (fragment wire.Fragment, n int, e *pgerr.Error) {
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
		return unexpected(m.Type)
	case m.Len > limit:
		return pgerr.ProtocolViolation(fmt.Sprintf("invalid message length %d for message type %s", m.Len, printable(m.Type)))
	}
	return nil
}

func unexpected(messageType byte) *pgerr.Error {
	return pgerr.ProtocolViolation("unexpected message type " + printable(messageType))
}

func printable(messageType byte) string {
	if messageType > ' ' && messageType < 0x7f {
		return fmt.Sprintf("%q", messageType)
	}
	return fmt.Sprintf("0x%02x", messageType)
}

// appendMessages encodes messages of Fencepost's own.
func appendMessages(out []byte, messages ...pgproto3.FrontendMessage) []byte {
	for _, m := range messages {
		out, _ = m.Encode(out) // it fails only for a gigabyte
	}
	return out
}
