package request

import (
	"bytes"
	"slices"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// LocallyAnswered is a request that can be answered without a server, together with its answer. The request may close any number of
// statements, prepares at most one, and has one portal at a time. Reading the request changes nothing in the session, so it can still go to
// a server instead.
type LocallyAnswered struct {
	// Len is the request's length in bytes.
	Len int
	// AnswerBytes is the answer that a server would send, without the ReadyForQuery.
	AnswerBytes []byte
	// ClosedStatements are the names of the statements that the request closes.
	ClosedStatements [][]byte
	// ParseMessage is the request's Parse. ParseMessage.Text is nil if the request has no Parse.
	ParseMessage Parse
	// IsComplete is true if a ReadyForQuery is due. Otherwise the batch continues later, as asyncpg's does after Parse, Describe and Flush.
	IsComplete             bool
	IsQuery, EndsWithFlush bool
	// BindsPortal is true if the request has a Bind, and DescribesPortal if it has a Describe of the bound portal.
	BindsPortal, DescribesPortal bool

	closesPortal bool
	portal       []byte
}

// LocalAnswerer answers one kind of statement that needs no server. Each text parameter has the form that Message.SQLText returns.
type LocalAnswerer interface {
	// MayHandle reports false if the facts of a prepared statement show that it is of another kind, so that its text need not be copied.
	MayHandle(facts sqltext.Facts) bool
	// HandlesSQL reports whether the text of a Parse is a statement that this answerer handles.
	HandlesSQL(text []byte) bool
	// AcceptBind is given a Query or Bind, and the text that the message runs. It reports false if only a server can answer the message.
	AcceptBind(text []byte, m Message) bool
	// AppendResult appends the result of the statement that AcceptBind has accepted last. It reports false if only a server can give the
	// result.
	AppendResult(out []byte) ([]byte, bool)
	// AppendDescription appends the answer to a Describe of the statement with the given text, or of the portal if text is nil.
	AppendDescription(out, text []byte) []byte
}

// AnswerLocally uses the given LocalAnswerer to answer the request at the beginning of p, as far as its messages have arrived completely.
// It reports false if any of those messages needs a server. The names and texts in the result point into p. The parameter prepared may be
// nil.
func (r *Reader) AnswerLocally(p []byte, prepared PreparedStatements, a LocalAnswerer) (LocallyAnswered, bool) {
	o := localAnswerBuilder{reader: r, prepared: prepared, answerer: a}
	for !o.IsComplete {
		m, hasHeader := FirstMessage(p[o.Len:])
		if !hasHeader || m.HasValidSize() && !m.IsComplete() {
			break
		}
		if !m.HasValidSize() || !o.answerMessage(m) {
			return LocallyAnswered{}, false
		}
		o.Len += m.Len()
		o.EndsWithFlush = m.Type == wire.MsgFlush
	}
	return o.LocallyAnswered, true
}

// localAnswerBuilder builds a LocallyAnswered one message at a time. Its methods for messages report false if only a server can answer the
// message.
type localAnswerBuilder struct {
	LocallyAnswered
	reader   *Reader
	prepared PreparedStatements
	answerer LocalAnswerer
}

func (o *localAnswerBuilder) answerMessage(m Message) bool {
	switch m.Type {
	case wire.MsgQuery:
		_, wellFormed := wire.QueryText(m.Body)
		o.IsQuery = true
		o.IsComplete = true
		return o.Len == 0 && wellFormed && o.answerer.AcceptBind(m.Body, m) && o.execute()
	case wire.MsgParse:
		return o.parse(m)
	case wire.MsgBind:
		return o.bind(m)
	case wire.MsgDescribe:
		return o.describe(m)
	case wire.MsgExecute:
		const afterName = 5 // a zero byte and the row limit
		return o.hasPortal(m.ExecutePortalName()) && int(m.BodySize) == len(o.portal)+afterName && o.execute()
	case wire.MsgClose:
		return o.close(m)
	case wire.MsgSync, wire.MsgFlush:
		o.IsComplete = m.Type == wire.MsgSync
		return m.BodySize == 0
	}
	return false
}

func (o *localAnswerBuilder) parse(m Message) bool {
	parse, wellFormed := m.AsParse()
	if !wellFormed || !o.answerer.HandlesSQL(parse.Text) || !o.mayDefine(parse.Name) {
		return false
	}
	o.ParseMessage = parse
	o.AnswerBytes = appendHeader(o.AnswerBytes, wire.MsgParseComplete, 0)
	return true
}

func (o *localAnswerBuilder) bind(m Message) bool {
	bind, _ := m.AsBind()
	if text := o.knownText(bind.Statement); text == nil || !o.answerer.AcceptBind(text, m) {
		return false
	}
	o.BindsPortal = true
	o.portal = bind.Portal
	o.AnswerBytes = appendHeader(o.AnswerBytes, wire.MsgBindComplete, 0)
	return true
}

func (o *localAnswerBuilder) execute() (isAnswered bool) {
	o.AnswerBytes, isAnswered = o.answerer.AppendResult(o.AnswerBytes)
	return isAnswered
}

func (o *localAnswerBuilder) describe(m Message) bool {
	var text []byte
	object, wellFormed := m.AsDescribeOrClose()
	if object.IsStatement() {
		text = o.knownText(object.Name)
	}
	isPortal := object.Kind == wire.ObjectPortal && o.hasPortal(object.Name)
	if !wellFormed || !isPortal && text == nil {
		return false
	}
	o.DescribesPortal = o.DescribesPortal || isPortal
	o.AnswerBytes = o.answerer.AppendDescription(o.AnswerBytes, text)
	return true
}

func (o *localAnswerBuilder) close(m Message) bool {
	switch object, wellFormed := m.AsDescribeOrClose(); {
	case !wellFormed:
		return false
	case object.IsStatement():
		o.ClosedStatements = append(o.ClosedStatements, TruncateName(object.Name))
	case object.Kind != wire.ObjectPortal:
		return false
	case bytes.Equal(object.Name, o.portal): // A client without a server has no other portal to close.
		o.closesPortal = true
	}
	o.AnswerBytes = appendHeader(o.AnswerBytes, wire.MsgCloseComplete, 0)
	return true
}

func (o *localAnswerBuilder) hasPortal(name []byte) bool {
	return o.BindsPortal && !o.closesPortal && bytes.Equal(name, o.portal)
}

func (o *localAnswerBuilder) hasClosed(name []byte) bool {
	return slices.ContainsFunc(o.ClosedStatements, func(closed []byte) bool { return bytes.Equal(closed, name) })
}

// mayDefine reports whether a Parse of the given name can be answered locally. It must be the request's first Parse, and the request must
// not have closed that name before it. A named statement must also be new to the client.
func (o *localAnswerBuilder) mayDefine(name []byte) bool {
	isTaken := len(name) > 0 && o.prepared != nil && o.prepared.HasText(name)
	return o.ParseMessage.Text == nil && !isTaken && !o.hasClosed(name)
}

// knownText returns the text of the named statement, or nil unless the answerer handles that statement.
func (o *localAnswerBuilder) knownText(name []byte) []byte {
	name = TruncateName(name)
	switch {
	case o.hasClosed(name):
	case o.ParseMessage.Text != nil && bytes.Equal(name, o.ParseMessage.Name):
		return o.ParseMessage.Text
	case o.prepared != nil && o.answerer.MayHandle(o.prepared.Facts(name)):
		if text := o.reader.PreparedText(o.prepared, name); o.answerer.HandlesSQL(text) {
			return text
		}
	}
	return nil
}
