package request

import (
	"fmt"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
)

// DecodeExtendedMessage decodes a whole message of the extended protocol into a struct. The parameters of a Bind still point into body.
// It allocates, so it is for the console, which answers such messages itself, and not for the data path.
func DecodeExtendedMessage(messageType byte, body []byte) (pgproto3.FrontendMessage, error) {
	var decoded pgproto3.FrontendMessage
	switch messageType {
	case wire.MsgParse:
		decoded = new(pgproto3.Parse)
	case wire.MsgBind:
		decoded = new(pgproto3.Bind)
	case wire.MsgDescribe:
		decoded = new(pgproto3.Describe)
	case wire.MsgClose:
		decoded = new(pgproto3.Close)
	case wire.MsgExecute:
		decoded = new(pgproto3.Execute)
	default:
		return nil, fmt.Errorf("message type %q is not of the extended protocol", messageType)
	}
	return decoded, decoded.Decode(body)
}

// DecodeBindValues returns the parameters and formats of a Bind, which point into the message. A Query has none. It reports false if the message
// is incomplete or malformed.
func (m Message) DecodeBindValues() (bind pgproto3.Bind, isWellFormed bool) {
	isWellFormed = m.IsComplete() && (m.Type == wire.MsgQuery || bind.Decode(m.Body) == nil)
	return bind, isWellFormed
}
