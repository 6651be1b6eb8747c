package replay

import (
	"bytes"
	"slices"

	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// Kind is what a request is, as far as its text shows.
type Kind uint8

// The kinds.
const (
	Opaque   Kind = iota // most pipelines, an unknown text, or transaction control among other statements
	Idle                 // there is no request
	Prepare              // Parse, Describe, Close, Sync: nothing that runs was sent
	Show                 // SHOW, or an empty query
	Set                  // SET, RESET, DISCARD: the effect ended with the connection
	Begin                // BEGIN, with nothing but the two kinds above
	Select               // one SELECT, VALUES, TABLE or WITH: a read if the Proof says so
	Write                // other statements, none of which begins or ends a block
	Opens                // BEGIN, then such statements
	Commit               // COMMIT alone
	Rollback             // ROLLBACK alone
)

func (k Kind) String() string {
	return [...]string{"other", "idle", "prepare", "show", "set", "begin", "select", "write", "begin_and_more", "commit", "rollback"}[k]
}

// kinds maps the kind of a request's statements to the kind of the request.
var kinds = [...]Kind{
	sqltext.Opaque:   Opaque,
	sqltext.Empty:    Show,
	sqltext.Show:     Show,
	sqltext.Set:      Set,
	sqltext.Begin:    Begin,
	sqltext.Select:   Select,
	sqltext.Write:    Write,
	sqltext.Opens:    Opens,
	sqltext.Commit:   Commit,
	sqltext.Rollback: Rollback,
}

// Request is what a replay needs to know of a client's request. Unlike a request.Request, it stays valid for good.
type Request struct {
	Kind Kind
	// Len is its length in bytes, or 0 if its last message has not arrived.
	Len int
	// Text is that of its last statement, as a Parse would have it: the SQL, a zero byte and the parameter types.
	Text []byte
	// ReliesOnBegin says that it is a pipeline whose later requests would commit by themselves if its BEGIN failed.
	ReliesOnBegin bool
	// Builtins is there if the request's whole transaction has used only built-in functions that cannot write.
	Builtins *Builtins
}

// Client reads the requests of one client.
type Client struct {
	Reader   *request.Reader
	Prepared request.Prepared // may be nil
}

// Classify reads the request that p begins with, of which the server was sent the first sentLen bytes.
func (c Client) Classify(p []byte, sentLen int, inTransaction bool) Request {
	if request.OnlyPrepares(p[:sentLen]) {
		return Request{Kind: Prepare}
	}
	if closesLen := request.LeadingClosesLen(p[:sentLen]); closesLen > 0 {
		// Only a transaction is sent again, or failed, together with the requests in front of it.
		following := c.Classify(p[closesLen:], sentLen-closesLen, inTransaction)
		if following.Kind == Begin || following.Kind == Opens {
			return Request{Kind: following.Kind, ReliesOnBegin: following.ReliesOnBegin}
		}
	}
	classified := c.summary(c.Reader.Read(p, c.Prepared, nil))
	isPipeline := classified.Len > 0 && classified.Len < sentLen
	switch {
	case request.RedefinesAfterUse(p[:sentLen]), isPipeline && !c.staysInTransaction(p, sentLen):
		classified.Kind = Opaque
	case isPipeline && inTransaction:
		classified.Kind = Write
	case isPipeline && c.isBareBegin(p[:classified.Len]): // pgjdbc sends the first statement of each transaction like that.
		classified.Kind = Opens
		classified.ReliesOnBegin = true
	case isPipeline: // the server goes on with a second request even if the first one fails
		classified.Kind = Opaque
	case classified.Len == 0 && classified.Kind == Select: // the rest of the batch may write
		classified.Kind = Write
	}
	return classified
}

// staysInTransaction reports whether none of the requests that were sent can end a transaction.
func (c Client) staysInTransaction(p []byte, sentLen int) bool {
	for position := 0; position < sentLen; {
		r := c.Reader.Read(p[position:], c.Prepared, nil)
		// A later request may run a statement that this one only prepares.
		if r.Kind() == sqltext.Opaque || r.RunsOrPrepares(mayEndTransaction) {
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
	kind := kinds[s.Facts.Kind]
	return kind == Opaque || kind == Commit || kind == Rollback
}

// isBareBegin reports whether a request is a BEGIN that no primary refuses.
func (c Client) isBareBegin(p []byte) bool {
	bare, isBare := c.Reader.ReadBare(p, c.Prepared)
	return isBare && bare.Kind == sqltext.Begin
}

func (c Client) summary(r *request.Request) Request {
	summary := Request{Kind: kinds[r.Kind()], Len: r.Len}
	if len(r.Statements) == 0 {
		return summary
	}
	last := &r.Statements[len(r.Statements)-1]
	summary.Text = bytes.Clone(c.Reader.StatementText(last))
	if sql, rest, _ := bytes.Cut(summary.Text, []byte{0}); len(rest) == 0 { // a Query has no parameter types
		summary.Text = slices.Concat(sql, []byte{0, 0, 0})
	}
	return summary
}

// OpensPipeline reports whether the first request in p may begin a transaction and more follows it. If that request alone were refused,
// the transaction's statements would commit one by one. isQuiet reports whether the client has sent nothing after p.
func (c Client) OpensPipeline(p []byte, isQuiet func() bool) bool {
	r := c.Reader.Read(p, c.Prepared, nil)
	mayLeaveOpen := false
	for i := range r.Statements {
		switch r.Statements[i].Facts.Kind {
		case sqltext.Begin, sqltext.Opens, sqltext.Opaque:
			mayLeaveOpen = true
		case sqltext.Commit, sqltext.Rollback:
			mayLeaveOpen = false
		}
	}
	return mayLeaveOpen && r.IsComplete() && (r.Len < len(p) || !isQuiet())
}
