package queries

import (
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// The subject of a transaction is the hash of the shape of its first statement other than BEGIN, SET and the like. It is 0 if that is not
// known.

// Subject is that of the present lease. Without a table only the last statement is known, which then stands in for the first.
func (l *Follower) Subject() uint64 {
	if l.table == nil {
		return subjectOf(l.text)
	}
	if s := l.running(); l.subject == 0 && s != nil && !s.framing {
		return s.id
	}
	return l.subject
}

// PendingSubject is the subject of messages that no server has got yet. known may be nil.
func PendingSubject(messages []byte, known Statements) uint64 {
	count := 0
	for m := range wire.Messages(messages) {
		subject := subjectOf(textOf(request.Message{Type: m.Type, Size: int32(len(m.Body)), Body: m.Body}, known))
		count++
		if subject != 0 || count == maxPendingMessages {
			return subject
		}
	}
	return 0
}

// textOf returns the SQL that a message has or binds, or nil.
func textOf(m request.Message, known Statements) []byte {
	if m.HasText() {
		return m.Text()
	}
	if m.Type != wire.MsgBind || known == nil {
		return nil
	}
	bind, _ := m.Bind()
	return known.AppendBeginning(nil, request.Significant(bind.Statement), maxRead+maxHead)
}

func subjectOf(text []byte) uint64 {
	r := read(text)
	for {
		isFraming := r.Is(r.Peek(), framingVerbs...)
		if id := uint64(r.Shape(r.cut)); id == 0 || !isFraming {
			return id
		}
	}
}
