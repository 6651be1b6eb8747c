package querystats

import (
	"slices"
	"strings"

	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// The shape ID of a transaction is the hash of the shape of its first statement other than a control statement, such as BEGIN or SET. It is
// 0 if that statement is not known.

// TxnFirstStatementShapeID returns the shape ID of the holder's current transaction. A shape is a statement's text without its constants. The ID
// is the hash of the shape of the transaction's first statement, not counting control statements such as BEGIN.
//
// The result number distinguishes the transaction from earlier transactions of the lease. If the tracker has no ShapeTable, the last
// statement is used in place of the first, and number is always 0.
func (l *LeaseTracker) TxnFirstStatementShapeID() (shapeID uint64, number uint32) {
	if l.table == nil {
		return firstNonControlShapeID(l.text), 0
	}
	// A server buffers its answers, so it may already have run a COMMIT and a BEGIN that are still pending here.
	present := l.transaction
	for _, s := range l.pending[l.head:] {
		if s.shape == nil {
			continue
		}
		present.observeStatement(s.shape, s.kind != stepParse)
		if !s.shape.isControl {
			break
		}
	}
	return present.shapeID, present.number
}

// transactionState describes the lease's latest transaction that has a shape ID, the hash that LeaseTracker.TxnFirstStatementShapeID derives from
// its first statement. Because its COMMIT may take long, that transaction stays current until the next one has a shape ID or the server is
// idle.
type transactionState struct {
	shapeID uint64
	number  uint32
	isOpen  bool
}

// observeStatement updates the state for the next statement. isRun is false if the statement was only parsed, or has failed.
func (t *transactionState) observeStatement(s *shapeStats, isRun bool) {
	switch {
	case s.isBoundary && isRun:
		t.isOpen = false
	case !s.isControl && !t.isOpen:
		if t.shapeID != 0 {
			t.number++
		}
		t.shapeID = s.id
		t.isOpen = true
	}
}

// reset notes that the server is idle outside a transaction.
func (t *transactionState) reset() {
	t.shapeID = 0
	t.isOpen = false
}

// isTransactionBoundary reports whether a shape begins or ends a transaction.
func isTransactionBoundary(text string) bool {
	verb, rest, _ := strings.Cut(text, " ")
	goesToSavepoint := verb == "rollback" && slices.Contains(strings.Fields(rest), "to")
	return slices.Contains(boundaryVerbs, verb) && !goesToSavepoint
}

var boundaryVerbs = []string{"begin", "start", "commit", "end", "rollback", "abort"}

// UnsentFirstStatementShapeID is like LeaseTracker.TxnFirstStatementShapeID, for messages that have not been sent to a server yet. known may be nil.
func UnsentFirstStatementShapeID(messages []byte, known PreparedStatements) uint64 {
	count := 0
	for m := range wire.Messages(messages) {
		shapeID := firstNonControlShapeID(sqlOfMessage(request.Message{Type: m.Type, BodySize: int32(len(m.Body)), Body: m.Body}, known))
		count++
		if shapeID != 0 || count == maxUnsentMessages {
			return shapeID
		}
	}
	return 0
}

// sqlOfMessage returns the SQL that a message contains or binds, or nil.
func sqlOfMessage(m request.Message, known PreparedStatements) []byte {
	if m.HasSQL() {
		return m.SQLText()
	}
	if m.Type != wire.MsgBind || known == nil {
		return nil
	}
	bind, _ := m.AsBind()
	return known.AppendTextPrefix(nil, request.TruncateName(bind.Statement), maxParsedBytes+maxMessageHeadBytes)
}

func firstNonControlShapeID(text []byte) uint64 {
	r := newStatementReader(text)
	for {
		isFraming := r.Is(r.Peek(), controlVerbs...)
		if id := uint64(r.NextShapeHash(r.isTruncated)); id == 0 || !isFraming {
			return id
		}
	}
}
