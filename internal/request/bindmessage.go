package request

import (
	"bytes"
	"encoding/binary"

	"fencepost/internal/wire"
)

// Bind holds the parts of a Bind message.
type Bind struct {
	// Portal and Statement are the two names as the client wrote them. An empty name stands for the unnamed portal or statement.
	Portal, Statement []byte
	// afterNames is the rest of the body, as far as it has arrived: the parameters' formats, the parameters and the results' formats.
	afterNames []byte
}

// AsBind takes a Bind apart. It reports false if its two names have not arrived completely.
func (m Message) AsBind() (bind Bind, hasNames bool) {
	var rest []byte
	bind.Portal, rest, _ = cutString(m.Body)
	bind.Statement, bind.afterNames, hasNames = cutString(rest)
	return bind, hasNames
}

// Parameter returns the bytes of $n, in whichever format the client has sent them. It returns nil if the parameter is NULL, does not exist
// or has not arrived.
func (b Bind) Parameter(n int) (value []byte) {
	rest := b.afterNames
	if len(rest) < 2 {
		return nil
	}
	formatsLen := 2 + 2*int(binary.BigEndian.Uint16(rest))
	if len(rest) < formatsLen+2 {
		return nil
	}
	if count := int(binary.BigEndian.Uint16(rest[formatsLen:])); n > count {
		return nil
	}
	rest = rest[formatsLen+2:]
	for range n {
		if len(rest) < 4 {
			return nil
		}
		size := int(int32(binary.BigEndian.Uint32(rest)))
		rest = rest[4:]
		if size > len(rest) {
			return nil
		}
		value = nil // a negative size stands for NULL
		if size >= 0 {
			value = rest[:size]
			rest = rest[size:]
		}
	}
	return value
}

// hasNoParameters recognizes the usual forms of a Bind without parameters, which name at most one format for parameters and one for
// results. It reports false for a rarer form too, and the caller then treats the Bind like any other.
func (b Bind) hasNoParameters() bool {
	rest, hasParameterFormat := cutOneFormat(b.afterNames)
	rest, hasNone := bytes.CutPrefix(rest, []byte{0, 0})
	rest, hasResultFormat := cutOneFormat(rest)
	hasFormats := hasParameterFormat && hasResultFormat
	return hasFormats && hasNone && len(rest) == 0
}

// cutOneFormat removes a list of format codes from the front of p, if the list is empty or has a single code for text or binary.
func cutOneFormat(p []byte) (rest []byte, found bool) {
	const none, allText, allBinary = "\x00\x00", "\x00\x01\x00\x00", "\x00\x01\x00\x01"
	switch string(p[:min(len(p), len(allText))]) {
	case allText, allBinary:
		return p[len(allText):], true
	}
	return bytes.CutPrefix(p, []byte(none))
}

// AppendWithStatementName appends the beginning of the Bind m, up to the end of its names, with the given statement name in place of the
// original one. The second result is the number of bytes of the original message that the appended bytes replace. The rest of the original
// must follow unchanged.
func (b Bind) AppendWithStatementName(out []byte, m Message, statement string) (_ []byte, replaced int) {
	size := int(m.BodySize) - len(b.Statement) + len(statement)
	out = appendHeader(out, wire.MsgBind, size)
	out = append(append(out, b.Portal...), 0)
	out = append(append(out, statement...), 0)
	return out, wire.HeaderSize + len(b.Portal) + 1 + len(b.Statement) + 1
}

// appendHeader appends the header of a message whose body has the given size.
func appendHeader(out []byte, messageType byte, size int) []byte {
	return binary.BigEndian.AppendUint32(append(out, messageType), uint32(4+size))
}
