package frontend

import (
	"bytes"
	"encoding/binary"

	"fencepost/actors/backend/prepared"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// textOf is the text of the Query or Parse that p begins with, whose header is complete, as far as it is there.
func textOf(p []byte) (text []byte, whole bool) {
	size := messageSize(p)
	text = messageBody(p, size)
	whole = len(text) == size
	if p[0] == wire.MsgParse {
		_, text, _ = bytes.Cut(text, []byte{0})
	}
	return text, whole
}

// textFacts reads the Query or Parse that p begins with.
func textFacts(p []byte) sqltext.Facts {
	if len(p) < wire.HeaderSize {
		return sqltext.Unread()
	}
	text, whole := textOf(p)
	if !whole {
		return sqltext.ReadBeginning(text)
	}
	return sqltext.Read(text, nil)
}

// firstRequest is p up to its first message that makes a server answer; nil if that is not there.
func firstRequest(p []byte) []byte {
	n := 0
	for m := range wire.Messages(p) {
		switch n += len(m.Whole); {
		case m.Type == wire.MsgQuery, m.Type == wire.MsgSync, m.Type == wire.MsgFlush, m.Type == wire.MsgFunctionCall:
			return p[:n]
		case m.Type != wire.MsgExecute && !aboutStatements(m.Type):
			return nil
		}
	}
	return nil
}

// unfinished reports whether p is the beginning of a short request, whose client expects no answer yet.
func unfinished(p []byte) bool {
	for m := range wire.Messages(p) {
		if m.Type != wire.MsgExecute && !aboutStatements(m.Type) {
			return false
		}
	}
	return len(p) < maxPlain
}

// outlook is what a request will run, as far as it is there.
type outlook struct {
	catalog.Reach
	size       int  // 0: it is not all there, or does not end its transaction
	statements int  // but for DEALLOCATE
	plain      bool // each is sqltext.Plain
	lingers    bool // the lease may go on behind it
	unlistens  bool
}

// preview looks at the request that p begins with, before anything of it is sent.
func (o *own) preview(k knowledge, p []byte) outlook {
	next, n := outlook{plain: true}, 0
	run := func(facts sqltext.Facts, r catalog.Reach) {
		if facts.Deallocates() == "" {
			next.statements++
		}
		next.plain = next.plain && facts.Is(sqltext.Plain)
		next.lingers = next.lingers || facts.Kind == sqltext.Begin || facts.Kind == sqltext.Opens || facts.Kind == sqltext.Opaque ||
			facts.May(sqltext.Keeps|sqltext.Sticks) || r.Does&(catalog.Keeps|catalog.Sticks) != 0
		next.unlistens = next.unlistens || unlistens(facts.Session, r)
		next.Add(r)
	}
	var parsed prepared.Parsed
	for m := range wire.Messages(p) {
		switch n += len(m.Whole); m.Type {
		case wire.MsgParse:
			parsed, _ = prepared.ReadParse(m.Body)
		case wire.MsgBind:
			_, rest := firstName(m.Body)
			if name, _ := firstName(rest); parsed.Text != nil && bytes.Equal(name, parsed.Name) {
				run(sqltext.Read(parsed.Text, nil), prepared.Reach(k.Catalog, parsed.Text))
			} else if o.names != nil {
				r, _ := o.names.Reach(k.Catalog, name)
				run(o.names.Facts(name), r)
			}
		case wire.MsgFlush: // asyncpg binds behind the answer, within the same lease
			if parsed.Text != nil {
				next.Does |= prepared.Reach(k.Catalog, parsed.Text).Does & catalog.ReadsSequences
			}
		case wire.MsgFunctionCall:
			run(sqltext.Unread(), calledReach(k, m.Body))
			return next
		case wire.MsgQuery:
			run(sqltext.Read(m.Body, nil), k.Reach(m.Body))
			fallthrough
		case wire.MsgSync:
			next.size = n
			return next
		}
	}
	return next
}

// calledReach is that of the body of a FunctionCall.
func calledReach(k knowledge, body []byte) catalog.Reach {
	if len(body) < 4 {
		return k.unread()
	}
	return k.Function(binary.BigEndian.Uint32(body))
}
