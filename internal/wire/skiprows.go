package wire

import "encoding/binary"

// IsRow reports whether a server's message of this type carries a row of a result or of a COPY.
func IsRow(messageType byte) bool { return messageType == MsgDataRow || messageType == MsgCopyData }

// LeadingRowsLen returns the length in bytes of the whole, well-formed rows that p begins with. A large answer consists of little else, and
// this loop skips a row at a fraction of a Scanner's cost. p must begin at a message boundary.
func LeadingRowsLen(p []byte) int {
	rest := p
	for len(rest) >= HeaderSize && IsRow(rest[0]) {
		size := 1 + int(binary.BigEndian.Uint32(rest[1:HeaderSize]))
		if size < HeaderSize || size > len(rest) {
			break
		}
		rest = rest[size:]
	}
	return len(p) - len(rest)
}
