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
	Opaque   Kind = iota // a pipeline, an unknown text, or transaction control among other statements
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
	// Builtins is there if the request's whole transaction has used only built-in functions that cannot write.
	Builtins *Builtins
}

// Client reads the requests of one client.
type Client struct {
	Reader   *request.Reader
	Prepared request.Prepared // may be nil
}

// Classify reads the request that p begins with, of which the server was sent the first sentLen bytes.
func (c Client) Classify(p []byte, sentLen int) Request {
	if request.OnlyPrepares(p[:sentLen]) {
		return Request{Kind: Prepare}
	}
	classified := c.summary(c.Reader.Read(p, c.Prepared, nil))
	switch {
	case classified.Len > 0 && classified.Len < sentLen: // the server goes on with a second request even if the first one fails
		classified.Kind = Opaque
	case classified.Len == 0 && classified.Kind == Select: // the rest of the batch may write
		classified.Kind = Write
	}
	return classified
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
