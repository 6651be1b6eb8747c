package request

import (
	"bytes"
	"encoding/binary"
	"math"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Message is a message from a client whose header has arrived. Its body may be incomplete.
//
// It takes four words, which is the most that the compiler keeps in registers. A larger Message would be copied for each call of a method.
type Message struct {
	Type byte
	// BodySize is the length of the body according to the header. It is negative if the header is malformed.
	BodySize int32
	// Body is as much of the body as has arrived.
	Body []byte
}

// FirstMessage returns the message that p begins with. It reports false if p is shorter than a header.
func FirstMessage(p []byte) (Message, bool) {
	if len(p) < wire.HeaderSize {
		return Message{}, false
	}
	const lengthWord = 4 // the length in a header counts itself
	size := min(int(binary.BigEndian.Uint32(p[1:]))-lengthWord, math.MaxInt32)
	body := p[wire.HeaderSize:]
	return Message{Type: p[0], BodySize: int32(size), Body: body[:min(len(body), max(size, 0))]}, true
}

// IsComplete reports whether the whole body has arrived.
func (m Message) IsComplete() bool { return len(m.Body) == int(m.BodySize) }

// Len is the length of the whole message, with its header.
func (m Message) Len() int { return wire.HeaderSize + int(m.BodySize) }

// HasValidSize reports whether PostgreSQL accepts a message of this type and size.
func (m Message) HasValidSize() bool {
	return m.BodySize >= 0 && int(m.BodySize) <= wire.ClientMessageLimit(m.Type)
}

// IsTooLongToAnalyse reports whether the message is too long for its SQL to be read before it is sent.
func (m Message) IsTooLongToAnalyse() bool { return m.BodySize > sqltext.MaxAnalyzedBytes }

// HasSQL reports whether the message contains SQL.
func (m Message) HasSQL() bool { return m.Type == wire.MsgQuery || m.Type == wire.MsgParse }

// CanNameStatement reports whether messages of this type can name a prepared statement.
func (m Message) CanNameStatement() bool {
	switch m.Type {
	case wire.MsgParse, wire.MsgBind, wire.MsgDescribe, wire.MsgClose:
		return true
	}
	return false
}

// MayBeginStatement reports whether the message is a Query, or one of those that can name a prepared statement.
func (m Message) MayBeginStatement() bool { return m.Type == wire.MsgQuery || m.CanNameStatement() }

// NeedsSync reports whether the message is part of a batch of the extended protocol, which only a Sync ends.
func (m Message) NeedsSync() bool { return m.CanNameStatement() || m.Type == wire.MsgExecute }

// IsUnnamedParse reports whether the message is a Parse of the unnamed statement.
func (m Message) IsUnnamedParse() bool {
	return m.Type == wire.MsgParse && len(m.Body) > 0 && m.Body[0] == 0
}

// BindsUnnamedToUnnamedPortal reports whether the message is a Bind of the unnamed statement to the unnamed portal.
func (m Message) BindsUnnamedToUnnamedPortal() bool {
	return m.Type == wire.MsgBind && string(m.Body[:min(len(m.Body), 2)]) == "\x00\x00"
}

// DescribesPortal reports whether the message is a Describe of a portal.
func (m Message) DescribesPortal() bool {
	return m.Type == wire.MsgDescribe && len(m.Body) > 0 && m.Body[0] == wire.ObjectPortal
}

// SQLText returns the SQL of a Query or Parse, as far as it has arrived. A zero byte ends the SQL. In a Parse, the types of the
// parameters follow it.
func (m Message) SQLText() []byte {
	if m.Type != wire.MsgParse {
		return m.Body
	}
	_, text, _ := cutString(m.Body)
	return text
}

// Parse holds the parts of a Parse message.
type Parse struct {
	// Name is the statement's name, as far as PostgreSQL compares it. It is empty for the unnamed statement.
	Name []byte
	// Text is the SQL, a zero byte and the types of the parameters. It is nil if the name has not arrived completely.
	Text []byte
	// HasParameterTypes says that the client has declared the type of a parameter.
	HasParameterTypes bool
}

// AsParse takes a Parse apart. It reports false if the message is incomplete or malformed, and then returns what it has found.
func (m Message) AsParse() (Parse, bool) { return m.parse(0) }

// AsAnalysedParse is like AsParse, for a message whose SQL has been analysed. It saves searching for the end of the SQL again.
func (m Message) AsAnalysedParse(read *AnalysedSQL) (Parse, bool) { return m.parse(read.sqlLen) }

// parse implements AsParse. checked is the length of a prefix of the SQL that is known to have no zero byte.
func (m Message) parse(checked int) (Parse, bool) {
	name, text, found := cutString(m.Body)
	if !found {
		return Parse{}, false
	}
	parse := Parse{Name: TruncateName(name), Text: text}
	_, types, found := cutString(text[checked:])
	if !found || len(types) < 2 {
		return parse, false
	}
	count := int(binary.BigEndian.Uint16(types))
	parse.HasParameterTypes = count > 0
	return parse, m.IsComplete() && len(types) == 2+4*count
}

// DescribeOrCloseTarget is what a Describe or Close refers to.
type DescribeOrCloseTarget struct {
	Kind byte // wire.ObjectStatement or wire.ObjectPortal
	Name []byte
}

// IsStatement reports whether the object is a prepared statement.
func (o DescribeOrCloseTarget) IsStatement() bool { return o.Kind == wire.ObjectStatement }

// AsDescribeOrClose takes a Describe or Close apart. It reports false if the message is incomplete or malformed.
func (m Message) AsDescribeOrClose() (DescribeOrCloseTarget, bool) {
	kindAndName, rest, found := cutString(m.Body)
	if len(kindAndName) == 0 {
		return DescribeOrCloseTarget{}, false
	}
	wellFormed := found && len(rest) == 0 && m.IsComplete()
	return DescribeOrCloseTarget{Kind: kindAndName[0], Name: kindAndName[1:]}, wellFormed
}

// ExecutePortalName returns the name of the portal that an Execute runs, as far as PostgreSQL compares it.
func (m Message) ExecutePortalName() []byte {
	name, _, _ := cutString(m.Body)
	return TruncateName(name)
}

// FunctionOID returns the OID of the function that a FunctionCall runs. It reports false if the OID has not arrived.
func (m Message) FunctionOID() (oid uint32, ok bool) {
	if len(m.Body) < 4 {
		return 0, false
	}
	return binary.BigEndian.Uint32(m.Body), true
}

// TruncateName returns the part of a statement's or portal's name that PostgreSQL compares.
func TruncateName(name []byte) []byte { return name[:min(len(name), wire.MaxName)] }

// cutString splits p at its first zero byte, which ends every string of the protocol.
func cutString(p []byte) (s, rest []byte, found bool) {
	if len(p) > 0 && p[0] == 0 { // most names are empty
		return p[:0], p[1:], true
	}
	end := bytes.IndexByte(p, 0)
	if end < 0 {
		return p, nil, false
	}
	return p[:end], p[end+1:], true
}
