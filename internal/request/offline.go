package request

import (
	"bytes"
	"slices"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Offline is a request that can be answered without a server. It closes any statements, prepares one at most, and has one portal at a time.
// Reading it changes nothing in the session, so it can still go to a server instead.
type Offline struct {
	// Len is the length in bytes.
	Len int
	// Answer is what a server says, without the ReadyForQuery.
	Answer []byte
	// Closed are the names of the statements that it closes.
	Closed [][]byte
	// Parsed is its Parse. Parsed.Text is nil if it has none.
	Parsed Parse
	// IsComplete says that a ReadyForQuery is due. Otherwise the batch goes on later, as asyncpg's does after Parse, Describe and Flush.
	IsComplete             bool
	IsQuery, EndsWithFlush bool
	// Binds and DescribesPortal are about its portal.
	Binds, DescribesPortal bool

	closesPortal bool
	portal       []byte
}

// Answerer knows one kind of statement that needs no server. A text is that of a Query or Parse.
type Answerer interface {
	// MayKnow reports false if the facts rule a prepared statement out, so that its text need not be copied.
	MayKnow(facts sqltext.Facts) bool
	// Knows reports whether the text of a Parse is of that kind.
	Knows(text []byte) bool
	// Bind takes a Query or Bind, and the text that it runs. It reports false if only a server can answer that.
	Bind(text []byte, m Message) bool
	// Execute appends the result of what was bound last. It reports false if only a server can give that.
	Execute(out []byte) ([]byte, bool)
	// Describe appends the description of a statement, or that of the portal if text is nil.
	Describe(out, text []byte) []byte
}

// ReadOffline takes the whole messages of the request that p begins with. It reports false if one of them needs a server. The result
// points into p. prepared may be nil.
func (r *Reader) ReadOffline(p []byte, prepared Prepared, a Answerer) (Offline, bool) {
	o := offlineReader{reader: r, prepared: prepared, answerer: a}
	for !o.IsComplete {
		m, hasHeader := First(p[o.Len:])
		if !hasHeader || m.HasValidSize() && !m.IsWhole() {
			break
		}
		if !m.HasValidSize() || !o.take(m) {
			return Offline{}, false
		}
		o.Len += m.Len()
		o.EndsWithFlush = m.Type == wire.MsgFlush
	}
	return o.Offline, true
}

// offlineReader adds one message after the other. Its methods report false if only a server can answer the message.
type offlineReader struct {
	Offline
	reader   *Reader
	prepared Prepared
	answerer Answerer
}

func (o *offlineReader) take(m Message) bool {
	switch m.Type {
	case wire.MsgQuery:
		_, wellFormed := wire.QueryText(m.Body)
		o.IsQuery, o.IsComplete = true, true
		return o.Len == 0 && wellFormed && o.answerer.Bind(m.Body, m) && o.execute()
	case wire.MsgParse:
		return o.parse(m)
	case wire.MsgBind:
		return o.bind(m)
	case wire.MsgDescribe:
		return o.describe(m)
	case wire.MsgExecute:
		const afterName = 5 // a zero byte and the row limit
		return o.hasPortal(m.Portal()) && int(m.Size) == len(o.portal)+afterName && o.execute()
	case wire.MsgClose:
		return o.close(m)
	case wire.MsgSync, wire.MsgFlush:
		o.IsComplete = m.Type == wire.MsgSync
		return m.Size == 0
	}
	return false
}

func (o *offlineReader) parse(m Message) bool {
	parse, wellFormed := m.Parse()
	if !wellFormed || !o.answerer.Knows(parse.Text) || !o.mayDefine(parse.Name) {
		return false
	}
	o.Parsed = parse
	o.Answer = appendHeader(o.Answer, wire.MsgParseComplete, 0)
	return true
}

func (o *offlineReader) bind(m Message) bool {
	bind, _ := m.Bind()
	if text := o.knownText(bind.Statement); text == nil || !o.answerer.Bind(text, m) {
		return false
	}
	o.Binds = true
	o.portal = bind.Portal
	o.Answer = appendHeader(o.Answer, wire.MsgBindComplete, 0)
	return true
}

func (o *offlineReader) execute() (isAnswered bool) {
	o.Answer, isAnswered = o.answerer.Execute(o.Answer)
	return isAnswered
}

func (o *offlineReader) describe(m Message) bool {
	var text []byte
	object, wellFormed := m.Object()
	if object.IsStatement() {
		text = o.knownText(object.Name)
	}
	isPortal := object.Kind == wire.ObjectPortal && o.hasPortal(object.Name)
	if !wellFormed || !isPortal && text == nil {
		return false
	}
	o.DescribesPortal = o.DescribesPortal || isPortal
	o.Answer = o.answerer.Describe(o.Answer, text)
	return true
}

func (o *offlineReader) close(m Message) bool {
	switch object, wellFormed := m.Object(); {
	case !wellFormed:
		return false
	case object.IsStatement():
		o.Closed = append(o.Closed, Significant(object.Name))
	case object.Kind != wire.ObjectPortal:
		return false
	case bytes.Equal(object.Name, o.portal): // A client without a server has no other portal to close.
		o.closesPortal = true
	}
	o.Answer = appendHeader(o.Answer, wire.MsgCloseComplete, 0)
	return true
}

func (o *offlineReader) hasPortal(name []byte) bool {
	return o.Binds && !o.closesPortal && bytes.Equal(name, o.portal)
}

func (o *offlineReader) hasClosed(name []byte) bool {
	return slices.ContainsFunc(o.Closed, func(closed []byte) bool { return bytes.Equal(closed, name) })
}

// mayDefine allows only a Parse that would act the same at the beginning of the request.
func (o *offlineReader) mayDefine(name []byte) bool {
	isTaken := len(name) > 0 && o.prepared != nil && o.prepared.HasText(name)
	return o.Parsed.Text == nil && !isTaken && !o.hasClosed(name)
}

// knownText returns nil unless the name stands for a statement that the answerer knows.
func (o *offlineReader) knownText(name []byte) []byte {
	name = Significant(name)
	switch {
	case o.hasClosed(name):
	case o.Parsed.Text != nil && bytes.Equal(name, o.Parsed.Name):
		return o.Parsed.Text
	case o.prepared != nil && o.answerer.MayKnow(o.prepared.Facts(name)):
		if text := o.reader.PreparedText(o.prepared, name); o.answerer.Knows(text) {
			return text
		}
	}
	return nil
}
