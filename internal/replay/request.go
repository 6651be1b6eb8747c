package replay

import (
	"bytes"
	"encoding/binary"
	"slices"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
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

// Texts returns a client's prepared statement as its Parse had it behind the name: SQL, a zero byte, parameter types. The result is
// empty for an unknown one.
type Texts func(name []byte) []byte

// Request is one Query, or one batch of the extended protocol.
type Request struct {
	Kind Kind
	Len  int    // in bytes, with the Sync; 0 if its end has not come
	Text []byte // of its last statement, as Texts has it

	names bool // it makes or closes a named statement, or uses the unnamed one of an earlier request
}

// Read classifies the request that p begins with, of which the server was sent the first n bytes.
func Read(p []byte, n int, texts Texts) Request {
	if !runs(p[:n]) {
		return Request{Kind: Prepare}
	}
	r := first(p, texts)
	switch {
	case r.Len > 0 && r.Len < n: // the server goes on with a second request even if the first one fails
		r.Kind = Opaque
	case r.Len == 0 && r.Kind == Select: // the rest of the batch may write
		r.Kind = Write
	}
	return r
}

// OpensPipeline reports whether the first request in p begins a block and more follows it. If that request alone were refused, the
// block's statements would commit one by one. quiet reports whether the client has sent nothing behind p.
func OpensPipeline(p []byte, texts Texts, quiet func() bool) bool {
	r := first(p, texts)
	return (r.Kind == Begin || r.Kind == Opens) && r.Len > 0 && (r.Len < len(p) || !quiet())
}

// message takes one whole message from p; n is 0 if there is none.
func message(p []byte) (typ byte, body []byte, n int) {
	if len(p) < wire.HeaderSize {
		return 0, nil, 0
	}
	n = 1 + int(binary.BigEndian.Uint32(p[1:]))
	if n < wire.HeaderSize || n > len(p) {
		return 0, nil, 0
	}
	return p[0], p[wire.HeaderSize:n], n
}

func cut(p []byte) (name, rest []byte) {
	name, rest, _ = bytes.Cut(p, []byte{0})
	return name, rest
}

// significant is the part of a statement's name that PostgreSQL compares.
func significant(name []byte) string { return string(name[:min(len(name), wire.MaxName)]) }

func runs(p []byte) bool {
	for len(p) > 0 {
		switch typ, _, n := message(p); typ {
		case wire.MsgParse, wire.MsgDescribe, wire.MsgClose, wire.MsgSync, wire.MsgFlush:
			p = p[n:]
		default:
			return true
		}
	}
	return false
}

// first reads up to the first Query or Sync. A Bind counts as running its statement: it evaluates parameters and constants.
func first(p []byte, texts Texts) (r Request) {
	parsed, portal := map[string][]byte{}, []byte(nil)
	kind := sqltext.Empty
	for at := 0; at < len(p) && r.Len == 0; {
		typ, body, n := message(p[at:])
		name, rest := cut(body)
		switch at += n; {
		case typ == wire.MsgQuery && at == n:
			r.Text = slices.Concat(name, []byte{0, 0, 0})
			r.Len, kind = at, facts(r.Text).Kind
		case typ == wire.MsgSync:
			r.Len = at
		case typ == wire.MsgParse:
			parsed[significant(name)], r.names = rest, r.names || len(name) > 0
		case typ == wire.MsgBind && portal == nil: // else statements might run in another order than they were bound
			statement, _ := cut(rest)
			text, own := parsed[significant(statement)]
			if !own {
				text, r.names = texts(statement), r.names || len(statement) == 0
			}
			portal, r.Text, kind = name, bytes.Clone(text), kind.Then(facts(text).Kind)
		case typ == wire.MsgExecute && portal != nil && bytes.Equal(name, portal):
			portal = nil
		case typ == wire.MsgClose:
			r.names = r.names || bytes.HasPrefix(body, []byte{wire.ObjectStatement})
		case typ != wire.MsgDescribe && typ != wire.MsgFlush:
			return Request{}
		}
	}
	if r.Kind = kinds[kind]; r.Kind == Commit && portal != nil {
		r.Kind = Opaque
	}
	return r
}

// kinds are those of requests by those of their texts.
var kinds = [...]Kind{sqltext.Opaque: Opaque, sqltext.Empty: Show, sqltext.Show: Show, sqltext.Set: Set, sqltext.Begin: Begin, sqltext.Select: Select,
	sqltext.Write: Write, sqltext.Opens: Opens, sqltext.Commit: Commit, sqltext.Rollback: Rollback}

// facts are those of a text as Texts has it.
func facts(text []byte) sqltext.Facts {
	if len(text) == 0 {
		return sqltext.Unread()
	}
	return sqltext.Read(text, nil)
}

// History is the answered part of a lost block that has only read.
type History struct {
	Requests [][]byte
	Reads    [][]byte // the texts to prove, an unanswered one included
	Digest   []byte   // of the answers that the client got
}

// History copies the block before the request present; nil if it cannot be repeated.
func (j *Journal) History(present Request, texts Texts) *History {
	if !j.history || j.from == 0 || j.Cancelled {
		return nil
	}
	h := &History{Digest: j.Digest()}
	switch present.Kind {
	case Select:
		h.Reads = append(h.Reads, present.Text)
	case Idle, Prepare, Show:
	default:
		return nil
	}
	for p := bytes.Clone(j.sent[:j.from]); len(p) > 0; {
		r := first(p, texts)
		switch {
		case r.Len == 0 || r.names:
			return nil
		case len(h.Requests) == 0:
			if r.Kind != Begin || !readCommitted(p[:r.Len], r.Text) {
				return nil
			}
		case r.Kind == Select:
			h.Reads = append(h.Reads, r.Text)
		case r.Kind != Show:
			return nil
		}
		h.Requests, p = append(h.Requests, p[:r.Len]), p[r.Len:]
	}
	return h
}

// Beginning is History for the first request behind Begun, whatever the Policy says of transactions: the client has seen nothing of the block.
func (j *Journal) Beginning(present Request) *History {
	h := &History{Requests: [][]byte{beginRequest}, Digest: j.Digest()}
	switch {
	case j.Cancelled:
		return nil
	case present.Kind == Select:
		h.Reads = [][]byte{present.Text}
	case present.Kind != Prepare && present.Kind != Show && present.Kind != Set:
		return nil
	}
	return h
}

// readCommitted reports whether a request is one BEGIN, with this text, that asks for no snapshot of the whole block.
func readCommitted(request, text []byte) bool {
	binds := 0
	for typ, _, n := message(request); n > 0; typ, _, n = message(request) {
		if request = request[n:]; typ == wire.MsgBind {
			binds++
		}
	}
	f := facts(text)
	return binds <= 1 && f.Kind == sqltext.Begin && f.Statements == 1 && !f.Is(sqltext.Snapshot)
}
