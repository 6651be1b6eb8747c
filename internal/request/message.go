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
	// Size is the length of the body according to the header. It is negative if the header is malformed.
	Size int32
	// Body is as much of the body as has arrived.
	Body []byte
}

// First returns the message that p begins with. It reports false if p is shorter than a header.
func First(p []byte) (Message, bool) {
	if len(p) < wire.HeaderSize {
		return Message{}, false
	}
	const lengthWord = 4 // the length in a header counts itself
	size := min(int(binary.BigEndian.Uint32(p[1:]))-lengthWord, math.MaxInt32)
	body := p[wire.HeaderSize:]
	return Message{Type: p[0], Size: int32(size), Body: body[:min(len(body), max(size, 0))]}, true
}

// IsWhole reports whether the whole body has arrived.
func (m Message) IsWhole() bool { return len(m.Body) == int(m.Size) }

// Len is the length of the whole message, with its header.
func (m Message) Len() int { return wire.HeaderSize + int(m.Size) }

// HasValidSize reports whether PostgreSQL accepts a message of this type and size.
func (m Message) HasValidSize() bool {
	return m.Size >= 0 && int(m.Size) <= wire.ClientMessageLimit(m.Type)
}

// IsLong reports whether the message is too long for its SQL to be read before it is sent.
func (m Message) IsLong() bool { return m.Size > sqltext.MaxRead }

// HasText reports whether the message contains SQL.
func (m Message) HasText() bool { return m.Type == wire.MsgQuery || m.Type == wire.MsgParse }

// NamesStatement reports whether messages of this type can name a prepared statement.
func (m Message) NamesStatement() bool {
	switch m.Type {
	case wire.MsgParse, wire.MsgBind, wire.MsgDescribe, wire.MsgClose:
		return true
	}
	return false
}

// MayBeginStatement reports whether the message is a Query, or one of those that can name a prepared statement.
func (m Message) MayBeginStatement() bool { return m.Type == wire.MsgQuery || m.NamesStatement() }

// NeedsSync reports whether the message is part of a batch of the extended protocol, which only a Sync ends.
func (m Message) NeedsSync() bool { return m.NamesStatement() || m.Type == wire.MsgExecute }

// IsUnnamedParse reports whether the message is a Parse of the unnamed statement.
func (m Message) IsUnnamedParse() bool {
	return m.Type == wire.MsgParse && len(m.Body) > 0 && m.Body[0] == 0
}

// BindsUnnamed reports whether the message is a Bind of the unnamed statement to the unnamed portal.
func (m Message) BindsUnnamed() bool {
	return m.Type == wire.MsgBind && string(m.Body[:min(len(m.Body), 2)]) == "\x00\x00"
}

// DescribesPortal reports whether the message is a Describe of a portal.
func (m Message) DescribesPortal() bool {
	return m.Type == wire.MsgDescribe && len(m.Body) > 0 && m.Body[0] == wire.ObjectPortal
}

// Text returns the SQL of a Query or Parse, as far as it has arrived. A zero byte ends the SQL. In a Parse, the types of the
// parameters follow it.
func (m Message) Text() []byte {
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
	// HasTypes says that the client has declared the type of a parameter.
	HasTypes bool
}

// Parse takes a Parse apart. It reports false if the message is incomplete or malformed, and then returns what it has found.
func (m Message) Parse() (Parse, bool) { return m.parse(0) }

// ParseAfter is Parse for a message whose text has been read, so that the end of its SQL need not be sought again.
func (m Message) ParseAfter(read *Text) (Parse, bool) { return m.parse(read.sqlLen) }

// parse takes the length of a part of the SQL that is known to have no zero byte.
func (m Message) parse(checked int) (Parse, bool) {
	name, text, found := cutString(m.Body)
	if !found {
		return Parse{}, false
	}
	parse := Parse{Name: Significant(name), Text: text}
	_, types, found := cutString(text[checked:])
	if !found || len(types) < 2 {
		return parse, false
	}
	count := int(binary.BigEndian.Uint16(types))
	parse.HasTypes = count > 0
	return parse, m.IsWhole() && len(types) == 2+4*count
}

// Object is what a Describe or Close refers to.
type Object struct {
	Kind byte // wire.ObjectStatement or wire.ObjectPortal
	Name []byte
}

// IsStatement reports whether the object is a prepared statement.
func (o Object) IsStatement() bool { return o.Kind == wire.ObjectStatement }

// Object takes a Describe or Close apart. It reports false if the message is incomplete or malformed.
func (m Message) Object() (Object, bool) {
	kindAndName, rest, found := cutString(m.Body)
	if len(kindAndName) == 0 {
		return Object{}, false
	}
	wellFormed := found && len(rest) == 0 && m.IsWhole()
	return Object{Kind: kindAndName[0], Name: kindAndName[1:]}, wellFormed
}

// Portal returns the name of the portal that an Execute runs, as far as PostgreSQL compares it.
func (m Message) Portal() []byte {
	name, _, _ := cutString(m.Body)
	return Significant(name)
}

// Function returns the OID of the function that a FunctionCall runs. It reports false if the OID has not arrived.
func (m Message) Function() (oid uint32, ok bool) {
	if len(m.Body) < 4 {
		return 0, false
	}
	return binary.BigEndian.Uint32(m.Body), true
}

// Significant returns the part of a statement's or portal's name that PostgreSQL compares.
func Significant(name []byte) []byte { return name[:min(len(name), wire.MaxName)] }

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
