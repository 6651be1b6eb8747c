package wire

import (
	"encoding/binary"

	"fencepost/internal/pgerr"
)

// Fields are the fields of an ErrorResponse or NoticeResponse that a pooler looks at. They point into the body they
// were read from; those that are absent are nil.
type Fields struct {
	Severity []byte // V where the server sends it (never translated), else S
	Code     []byte
	Message  []byte
	Detail   []byte
	Hint     []byte
	Where    []byte // the context, innermost first
	Routine  []byte
}

// ErrorFields reads the body of an ErrorResponse or NoticeResponse. ok is false when the body is not a list of fields
// with its terminator at the end; what was read until then is returned. It does not allocate.
func ErrorFields(body []byte) (f Fields, ok bool) {
	var localized []byte
	for len(body) > 0 && body[0] != 0 {
		value, rest, found := cutString(body[1:])
		if !found {
			break
		}
		switch body[0] {
		case FieldLocalizedSeverity:
			localized = value
		case FieldSeverity:
			f.Severity = value
		case FieldCode:
			f.Code = value
		case FieldMessage:
			f.Message = value
		case FieldDetail:
			f.Detail = value
		case FieldHint:
			f.Hint = value
		case FieldWhere:
			f.Where = value
		case FieldRoutine:
			f.Routine = value
		}
		body = rest
	}
	if f.Severity == nil {
		f.Severity = localized
	}
	return f, len(body) == 1 && body[0] == 0
}

// ParseError reads the body of an ErrorResponse into an error that owns its strings, to pass it on later. A body that
// is malformed, or lacks code or message, still gives a whole error (see pgerr.FromServer).
func ParseError(body []byte) *pgerr.Error {
	f, _ := ErrorFields(body)
	return pgerr.FromServer(string(f.Severity), string(f.Code), string(f.Message), string(f.Detail), string(f.Hint))
}

// ParameterStatus reads the body of a ParameterStatus; name and value point into it. ok is false when it is not two
// strings. It does not allocate.
func ParameterStatus(body []byte) (name, value []byte, ok bool) {
	name, rest, ok := cutString(body)
	if !ok {
		return nil, nil, false
	}
	value, rest, ok = cutString(rest)
	if !ok || len(rest) != 0 || len(name) == 0 {
		return nil, nil, false
	}
	return name, value, true
}

// Notification reads the body of a NotificationResponse; channel and payload point into it. It does not allocate.
func Notification(body []byte) (channel, payload []byte, ok bool) {
	if len(body) < 4 {
		return nil, nil, false
	}
	channel, payload, ok = cutString(body[4:]) // behind the process that has notified
	if ok {
		payload, ok = wholeString(payload)
	}
	return channel, payload, ok
}

// QueryText reads the body of a Query; sql points into it.
func QueryText(body []byte) (sql []byte, ok bool) { return wholeString(body) }

// wholeString is body without its zero byte, if that is its only one and at its end.
func wholeString(body []byte) ([]byte, bool) {
	s, rest, ok := cutString(body)
	if !ok || len(rest) != 0 {
		return nil, false
	}
	return s, true
}

// Columns reads the body of a DataRow of n columns, nil for NULL; they point into it. ok is false when it is anything else.
func Columns(body []byte, n int) (values [][]byte, ok bool) {
	if values = make([][]byte, n); !ColumnsInto(values, body) {
		return nil, false
	}
	return values, true
}

// ColumnsInto is Columns without an allocation, for as many as values has room for.
func ColumnsInto(values [][]byte, body []byte) bool {
	if len(body) < 2 || int(binary.BigEndian.Uint16(body)) != len(values) {
		return false
	}
	body = body[2:]
	for i := range values {
		if len(body) < 4 {
			return false
		}
		size := int(int32(binary.BigEndian.Uint32(body)))
		if values[i], body = nil, body[4:]; size < 0 {
			continue
		}
		if len(body) < size {
			return false
		}
		values[i], body = body[:size:size], body[size:]
	}
	return len(body) == 0
}

// Rows returns the rows among some answers.
func Rows(answers []byte) (rows [][][]byte) {
	for m := range Messages(answers) {
		if m.Type == MsgDataRow {
			rows = append(rows, AllColumns(m))
		}
	}
	return rows
}

// AllColumns returns all columns of a DataRow, or nil if it is malformed.
func AllColumns(m Message) [][]byte {
	if len(m.Body) < 2 {
		return nil
	}
	if row, ok := Columns(m.Body, int(binary.BigEndian.Uint16(m.Body))); ok {
		return row
	}
	return nil
}
