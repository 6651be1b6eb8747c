package replay

import (
	"bytes"
	"slices"

	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// RequestKind classifies a request by what its SQL text shows.
type RequestKind uint8

// The kinds.
const (
	KindUnknown      RequestKind = iota // most pipelines, an unknown text, or transaction control among other statements
	KindNoRequest                       // there is no request
	KindPrepareOnly                     // only Parse, Describe, Close or Sync was sent, so no statement has run
	KindShow                            // SHOW, or an empty query
	KindSet                             // SET, RESET or DISCARD, whose effect is gone with the lost connection
	KindBegin                           // BEGIN, accompanied only by statements of KindShow or KindSet
	KindSelect                          // one SELECT, VALUES, TABLE or WITH, which is a read if a Proof confirms it
	KindWrite                           // other statements, none of which begins or ends a transaction block
	KindBeginAndMore                    // BEGIN, followed by statements of KindSelect or KindWrite
	KindCommit                          // COMMIT alone
	KindRollback                        // ROLLBACK alone
)

func (k RequestKind) String() string {
	return [...]string{"other", "idle", "prepare", "show", "set", "begin", "select", "write", "begin_and_more", "commit", "rollback"}[k]
}

// requestKinds maps the kind of a request's statements to the kind of the request.
var requestKinds = [...]RequestKind{
	sqltext.KindUnknown:      KindUnknown,
	sqltext.KindEmpty:        KindShow,
	sqltext.KindShow:         KindShow,
	sqltext.KindSet:          KindSet,
	sqltext.KindBegin:        KindBegin,
	sqltext.KindSelect:       KindSelect,
	sqltext.KindOther:        KindWrite,
	sqltext.KindBeginAndMore: KindBeginAndMore,
	sqltext.KindCommit:       KindCommit,
	sqltext.KindRollback:     KindRollback,
}

// RequestSummary is what must be known about a client's request in order to send it again on another connection. Unlike a request.Request,
// it stays valid indefinitely.
type RequestSummary struct {
	Kind RequestKind
	// Len is the request's length in bytes, or 0 if its last message has not arrived. Classify also leaves it 0 for KindPrepareOnly, and
	// for a BEGIN after leading Close messages (see request.LeadingClosesLen).
	Len int
	// LastStatementText is the text of the request's last statement in the format of a Parse: the SQL, a zero byte and the parameter types.
	LastStatementText []byte
	// ReliesOnBegin is true for a pipeline whose later requests would commit by themselves if its BEGIN failed.
	ReliesOnBegin bool
	// BuiltinsOnly is set if the request's whole transaction has used only built-in functions that cannot write.
	BuiltinsOnly *HarmlessBuiltinsTransaction
}

// Classifier examines the requests of one client, to find out whether they can be sent again on another connection.
type Classifier struct {
	Reader   *request.Reader
	Prepared request.PreparedStatements // may be nil
}

// Classify summarizes the request at the beginning of p. The first sentLen bytes of p have been sent to the server.
func (c Classifier) Classify(p []byte, sentLen int, inTransaction bool) RequestSummary {
	if request.OnlyPrepares(p[:sentLen]) {
		return RequestSummary{Kind: KindPrepareOnly}
	}
	if closesLen := request.LeadingClosesLen(p[:sentLen]); closesLen > 0 {
		// If the request after the leading Close messages begins a transaction, they count as a part of it. They are then sent again with
		// that request, or fail with it.
		following := c.Classify(p[closesLen:], sentLen-closesLen, inTransaction)
		if following.Kind == KindBegin || following.Kind == KindBeginAndMore {
			return RequestSummary{Kind: following.Kind, ReliesOnBegin: following.ReliesOnBegin}
		}
	}
	classified := c.summarize(c.Reader.Read(p, c.Prepared, nil))
	isPipeline := classified.Len > 0 && classified.Len < sentLen
	switch {
	case request.ReparsesBoundStatement(p[:sentLen]), isPipeline && !c.staysInTransaction(p, sentLen):
		classified.Kind = KindUnknown
	case isPipeline && inTransaction:
		classified.Kind = KindWrite
	case isPipeline && c.isBareBegin(p[:classified.Len]): // pgjdbc sends the first statement of each transaction in this way.
		classified.Kind = KindBeginAndMore
		classified.ReliesOnBegin = true
	case isPipeline: // the server goes on with a second request even if the first one fails
		classified.Kind = KindUnknown
	case classified.Len == 0 && classified.Kind == KindSelect: // the rest of the batch may write
		classified.Kind = KindWrite
	}
	return classified
}

// staysInTransaction reports whether none of the requests that were sent can end a transaction.
func (c Classifier) staysInTransaction(p []byte, sentLen int) bool {
	for position := 0; position < sentLen; {
		r := c.Reader.Read(p[position:], c.Prepared, nil)
		// A later request may run a statement that this one only prepares.
		if r.Kind() == sqltext.KindUnknown || r.RunsOrPrepares(mayEndTransaction) {
			return false
		}
		if !r.IsComplete() {
			break
		}
		position += r.Len
	}
	return true
}

func mayEndTransaction(s request.Statement) bool {
	kind := requestKinds[s.Facts.Kind]
	return kind == KindUnknown || kind == KindCommit || kind == KindRollback
}

// isBareBegin reports whether a request is a BEGIN that no primary refuses.
func (c Classifier) isBareBegin(p []byte) bool {
	bare, isBare := c.Reader.ReadBareTxnControl(p, c.Prepared)
	return isBare && bare.Kind == sqltext.KindBegin
}

func (c Classifier) summarize(r *request.Request) RequestSummary {
	summary := RequestSummary{Kind: requestKinds[r.Kind()], Len: r.Len}
	if len(r.Statements) == 0 {
		return summary
	}
	last := &r.Statements[len(r.Statements)-1]
	summary.LastStatementText = bytes.Clone(c.Reader.StatementText(last))
	if sql, rest, _ := bytes.Cut(summary.LastStatementText, []byte{0}); len(rest) == 0 { // a Query has no parameter types
		summary.LastStatementText = slices.Concat(sql, []byte{0, 0, 0})
	}
	return summary
}

// OpensPipelinedTransaction reports whether the first request in p may begin a transaction and is followed by more input. That matters
// because, if only the first request were refused, the statements after it would run outside a transaction and commit one by one. The
// callback isQuiet reports whether the client has sent nothing after p.
func (c Classifier) OpensPipelinedTransaction(p []byte, isQuiet func() bool) bool {
	r := c.Reader.Read(p, c.Prepared, nil)
	mayLeaveOpen := false
	for i := range r.Statements {
		switch r.Statements[i].Facts.Kind {
		case sqltext.KindBegin, sqltext.KindBeginAndMore, sqltext.KindUnknown:
			mayLeaveOpen = true
		case sqltext.KindCommit, sqltext.KindRollback:
			mayLeaveOpen = false
		}
	}
	return mayLeaveOpen && r.IsComplete() && (r.Len < len(p) || !isQuiet())
}
