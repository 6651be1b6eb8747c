package request

import (
	"bytes"
	"hash/maphash"

	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Prepared are the statements that a client has prepared in earlier requests. The empty name stands for the unnamed statement.
type Prepared interface {
	// HasText reports whether the client has such a statement and its text is kept.
	HasText(name []byte) bool
	// AppendText appends the text as Parse.Text has it, or nothing if HasText is false.
	AppendText(dst, name []byte) []byte
	// Facts are those of the statement's text.
	Facts(name []byte) sqltext.Facts
	// Reach is ReachOf the statement's text. known is false if the statement exists and its text is not kept.
	Reach(c *catalog.Catalog, name []byte) (reach catalog.Reach, known bool)
}

// Reader reads the messages of all clients of one event loop. It uses its memory again for each request, so it allocates nothing for
// ordinary ones. Only one goroutine may use it at a time.
type Reader struct {
	texts   textCache
	request Request
	// textMemory holds the text that Reader.StatementText has returned last.
	textMemory []byte
}

const (
	// maxSpareStatements and maxSpareText bound the memory that a Reader keeps between two requests.
	maxSpareStatements = 1024
	maxSpareText       = 8 << 10
	// maxSearchedParses is the number of Parses in one request from which a map finds them sooner than a search does.
	maxSearchedParses = 16
)

// NewReader returns a Reader. The seed keeps clients from choosing texts that collide in its cache.
func NewReader(seed maphash.Seed) *Reader {
	return &Reader{texts: textCache{seed: seed}}
}

// Read reads the request that p begins with, as far as it is there. The result is valid until the next call of Read, and for as long
// as p is.
//
// prepared may be nil. firstText may be the result of ReadText for the first message, which is then not read again, or nil.
func (r *Reader) Read(p []byte, prepared Prepared, firstText *Text) *Request {
	request := &r.request
	request.reset(prepared)
	for position := 0; position < len(p) && request.Len == 0; {
		m, hasHeader := First(p[position:])
		if !hasHeader || !m.IsWhole() {
			request.endsInsideMessage = true
			request.partial = m
			break
		}
		var text Text
		switch {
		case m.HasText() && position == 0 && firstText != nil:
			text = *firstText
		case m.HasText():
			text = r.texts.read(m, false)
		}
		request.add(m, text, position)
		position += m.Len()
	}
	return request
}

// Forget drops the last request, which points to its client's buffer and prepared statements.
func (r *Reader) Forget() { r.request = Request{} }

// StatementText returns the text of a statement of the last request that was read. It is empty if the text is not known. The result
// is valid until the next call.
func (r *Reader) StatementText(s *Statement) []byte {
	if s.Text != nil || !s.isPrepared {
		return s.Text
	}
	return r.PreparedText(r.request.prepared, s.Name)
}

// PreparedText returns the text of a prepared statement without allocating. The result is valid until the next call.
func (r *Reader) PreparedText(prepared Prepared, name []byte) []byte {
	if prepared == nil {
		return nil
	}
	text := prepared.AppendText(r.textMemory[:0], name)
	if cap(text) <= maxSpareText {
		r.textMemory = text
	}
	return text
}

// reset empties the request and keeps its memory.
func (r *Request) reset(prepared Prepared) {
	*r = Request{Statements: emptied(r.Statements), parses: emptied(r.parses), prepared: prepared}
}

func emptied(statements []Statement) []Statement {
	if cap(statements) > maxSpareStatements {
		return nil
	}
	clear(statements) // they point into a client's buffer
	return statements[:0]
}

// add takes the next message, which is whole and begins at the given position. text is that of a Query or Parse.
func (r *Request) add(m Message, text Text, position int) {
	switch m.Type {
	case wire.MsgQuery:
		// After messages that can fail, the server may skip a Query. It is then no end of the request.
		r.isIrregular = r.isIrregular || position > r.closesLen
		r.Statements = append(r.Statements, Statement{Facts: text.Facts, Text: m.Body, cached: text.cached})
		r.Len = position + m.Len()
	case wire.MsgFunctionCall:
		r.isIrregular = true
		function, _ := m.Function()
		r.Statements = append(r.Statements, Statement{Facts: sqltext.Unread(), function: function})
		r.Len = position + m.Len()
	case wire.MsgSync:
		r.Len = position + m.Len()
	case wire.MsgParse:
		r.addParse(m, text)
	case wire.MsgBind:
		r.addBind(m)
	case wire.MsgExecute:
		executesLastBind := r.hasUnexecutedBind && bytes.Equal(m.Portal(), r.lastPortal)
		r.mayRunOutOfOrder = r.mayRunOutOfOrder || !executesLastBind
		r.hasUnexecutedBind = false
	case wire.MsgClose:
		if position == r.closesLen && m.isInfallibleClose() {
			r.closesLen += m.Len()
		}
	case wire.MsgFlush:
		r.parsesBeforeFlush = len(r.parses)
	case wire.MsgDescribe:
	default:
		r.isIrregular = true
	}
}

func (r *Request) addParse(m Message, text Text) {
	parse, wellFormed := m.Parse()
	if !wellFormed {
		r.isIrregular = true
		return
	}
	r.dependsOnHistory = r.dependsOnHistory || len(parse.Name) > 0
	r.parses = append(r.parses, Statement{Facts: text.Facts, Name: parse.Name, Text: parse.Text, cached: text.cached, hasTypes: parse.HasTypes})
	if len(r.parses) <= maxSearchedParses {
		return
	}
	if r.parseByName == nil {
		r.parseByName = map[string]int{}
	}
	r.parseByName[string(parse.Name)] = len(r.parses) - 1
}

// lastParse finds the latest Parse of a name in this request, or returns nil. The unnamed statement may be parsed many times.
func (r *Request) lastParse(name []byte) *Statement {
	if i, found := r.parseByName[string(name)]; found {
		return &r.parses[i]
	}
	for i := min(len(r.parses), maxSearchedParses) - 1; i >= 0; i-- {
		if bytes.Equal(r.parses[i].Name, name) {
			return &r.parses[i]
		}
	}
	return nil
}

// addBind counts a Bind as running its statement, because the server evaluates parameters and constant expressions for it.
func (r *Request) addBind(m Message) {
	bind, _ := m.Bind()
	r.mayRunOutOfOrder = r.mayRunOutOfOrder || r.hasUnexecutedBind
	r.hasUnexecutedBind = true
	r.lastPortal = Significant(bind.Portal)

	name := Significant(bind.Statement)
	if parsed := r.lastParse(name); parsed != nil {
		r.Statements = append(r.Statements, *parsed)
		return
	}
	r.dependsOnHistory = r.dependsOnHistory || len(name) == 0
	statement := Statement{Facts: sqltext.Unread(), Name: name}
	if r.prepared != nil {
		statement.Facts = r.prepared.Facts(name)
		statement.isPrepared = true
	}
	r.Statements = append(r.Statements, statement)
}
