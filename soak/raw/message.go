package raw

import (
	"encoding/binary"
	"fmt"
	"strings"
)

// Message is one message of a server, as it arrived.
type Message struct {
	Type byte
	Body []byte // without the type and the length
}

// Columns returns the values of a DataRow. NULL is nil.
func (m Message) Columns() [][]byte {
	values := make([][]byte, binary.BigEndian.Uint16(m.Body))
	rest := m.Body[2:]
	for i := range values {
		size := int32(binary.BigEndian.Uint32(rest))
		rest = rest[4:]
		if size >= 0 {
			values[i], rest = rest[:size], rest[size:]
		}
	}
	return values
}

// Field returns one field of the body of an ErrorResponse or a NoticeResponse, or "" if the field is absent.
func Field(body []byte, fieldType byte) string {
	for field := range strings.SplitSeq(string(body), "\x00") {
		if field != "" && field[0] == fieldType {
			return field[1:]
		}
	}
	return ""
}

// Brief writes the message in the notation of Reply. The function show turns each data value into text, and may shorten it.
func (m Message) Brief(show func([]byte) string) string {
	var content string
	switch m.Type {
	case 'D': // DataRow
		var values []string
		for _, value := range m.Columns() {
			if value == nil {
				values = append(values, "NULL")
			} else {
				values = append(values, show(value))
			}
		}
		content = strings.Join(values, "|")
	case 'C', 'Z': // CommandComplete, ReadyForQuery
		content = strings.TrimRight(string(m.Body), "\x00")
	case 'E': // ErrorResponse
		content = Field(m.Body, 'C')
	case 'N': // NoticeResponse
		content = Field(m.Body, 'M')
	case 'A': // NotificationResponse
		channel, payload := twoStrings(m.Body[4:])
		content = channel + "|" + payload
	case 'R': // Authentication
		content = fmt.Sprint(binary.BigEndian.Uint32(m.Body))
	case 'd': // CopyData
		content = show(m.Body)
	case 'V': // FunctionCallResponse
		content = show(m.Body[4:])
	case 'v': // NegotiateProtocolVersion
		options := strings.Split(string(m.Body[8:]), "\x00")
		content = fmt.Sprintf("%x %s", binary.BigEndian.Uint32(m.Body), strings.Join(options[:len(options)-1], ","))
	default:
		return string(m.Type)
	}
	return string(m.Type) + "[" + content + "]"
}

// twoStrings splits two strings that each end with a zero byte.
func twoStrings(b []byte) (first, second string) {
	first, rest, _ := strings.Cut(string(b), "\x00")
	second, _, _ = strings.Cut(rest, "\x00")
	return first, second
}
