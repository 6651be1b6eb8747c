package queries

import (
	"slices"
	"strings"

	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// The subject of a transaction is the hash of the shape of its first statement other than BEGIN, SET and the like. It is 0 if that is not
// known.

// Subject is that of the holder's present transaction. number tells that transaction from the earlier ones of the lease. Without a table
// only the last statement is known, which then stands in for the first.
func (l *Follower) Subject() (subject uint64, number uint32) {
	if l.table == nil {
		return subjectOf(l.text), 0
	}
	// A server keeps its answers back, so it may be beyond a COMMIT and a BEGIN that are still open.
	present := l.transaction
	for _, s := range l.open[l.head:] {
		if s.shape == nil {
			continue
		}
		present.note(s.shape, s.kind != parse)
		if !s.shape.framing {
			break
		}
	}
	return present.subject, present.number
}

// transaction is the last one of a lease that has shown a subject. It counts until the next one does, because its COMMIT may take long.
type transaction struct {
	subject uint64
	number  uint32
	isOpen  bool
}

// note takes the next statement. isRun is false if that was only parsed, or has failed.
func (t *transaction) note(s *shape, isRun bool) {
	switch {
	case s.isBoundary && isRun:
		t.isOpen = false
	case !s.framing && !t.isOpen:
		if t.subject != 0 {
			t.number++
		}
		t.subject = s.id
		t.isOpen = true
	}
}

// rest notes that the server is idle outside a transaction.
func (t *transaction) rest() {
	t.subject = 0
	t.isOpen = false
}

// isBoundary reports whether a shape begins or ends a transaction.
func isBoundary(text string) bool {
	verb, rest, _ := strings.Cut(text, " ")
	goesToSavepoint := verb == "rollback" && slices.Contains(strings.Fields(rest), "to")
	return slices.Contains(boundaryVerbs, verb) && !goesToSavepoint
}

var boundaryVerbs = []string{"begin", "start", "commit", "end", "rollback", "abort"}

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
