package request

import (
	"bytes"
	"hash/maphash"

	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// PreparedStatements are the statements that a client has prepared in earlier requests. The empty name stands for the unnamed statement.
type PreparedStatements interface {
	// HasText reports whether the client has a statement of this name whose text is kept.
	HasText(name []byte) bool
	// AppendText appends the text as Parse.Text has it, or nothing if HasText is false.
	AppendText(dst, name []byte) []byte
	// Facts returns the result of analysing the statement's text.
	Facts(name []byte) sqltext.Facts
	// SideEffects returns the result of IndirectEffectsOf for the statement's text. known is false if the statement exists and its text is not
	// kept.
	SideEffects(c *catalog.Catalog, name []byte) (reach catalog.SideEffects, known bool)
}

// Reader reads the messages of all clients of one event loop. It reuses its memory for each request, so it allocates nothing for ordinary
// requests. Only one goroutine may use it at a time.
type Reader struct {
	sqlCache sqlCache
	request  Request
	// textBuffer is the reusable memory for the result of PreparedText.
	textBuffer []byte
}

const (
	// maxRetainedStatements and maxRetainedTextBytes bound the memory that a Reader keeps between two requests.
	maxRetainedStatements = 1024
	maxRetainedTextBytes  = 8 << 10
	// maxSearchedParses is the number of Parses in one request beyond which a map is faster than a linear search.
	maxSearchedParses = 16
)

// NewReader returns a Reader. The seed keeps clients from choosing texts that collide in its cache.
func NewReader(seed maphash.Seed) *Reader {
	return &Reader{sqlCache: sqlCache{seed: seed}}
}

// Read reads the request at the beginning of p, as far as it has arrived. The result is valid until the next call of Read, DetectPing or
// DropLastRequest, and only as long as p is valid.
//
// The parameter prepared may be nil. firstText may be nil, or the result of AnalyseSQL for the first message, whose SQL is then not
// analysed again.
func (r *Reader) Read(p []byte, prepared PreparedStatements, firstText *AnalysedSQL) *Request {
	request := &r.request
	request.reset(prepared)
	for position := 0; position < len(p) && request.Len == 0; {
		m, hasHeader := FirstMessage(p[position:])
		if !hasHeader || !m.IsComplete() {
			request.endsInsideMessage = true
			request.partialMessage = m
			break
		}
		var text AnalysedSQL
		switch {
		case m.HasSQL() && position == 0 && firstText != nil:
			text = *firstText
		case m.HasSQL():
			text = r.sqlCache.analyseMessage(m, false)
		}
		request.add(m, text, position)
		position += m.Len()
	}
	return request
}

// DropLastRequest forgets the last request that was read, so that it does not keep its client's buffer and prepared statements in memory.
func (r *Reader) DropLastRequest() { r.request = Request{} }

// StatementText returns the text of a statement of the last request that was read. It is empty if the text is not known. The result is
// valid until the Reader next fetches the text of a prepared statement, as this method may do (see PreparedText).
func (r *Reader) StatementText(s *Statement) []byte {
	if s.Text != nil || !s.isPrepared {
		return s.Text
	}
	return r.PreparedText(r.request.prepared, s.Name)
}

// PreparedText returns the text of a prepared statement, usually without allocating. The result is valid until the next call, which other
// methods of the Reader make too.
func (r *Reader) PreparedText(prepared PreparedStatements, name []byte) []byte {
	if prepared == nil {
		return nil
	}
	text := prepared.AppendText(r.textBuffer[:0], name)
	if cap(text) <= maxRetainedTextBytes {
		r.textBuffer = text
	}
	return text
}

// reset empties the request and keeps its memory.
func (r *Request) reset(prepared PreparedStatements) {
	*r = Request{Statements: clearForReuse(r.Statements), parses: clearForReuse(r.parses), prepared: prepared}
}

func clearForReuse(statements []Statement) []Statement {
	if cap(statements) > maxRetainedStatements {
		return nil
	}
	clear(statements) // they point into a client's buffer
	return statements[:0]
}

// add adds the next message to the request. The message must be complete, and begins at the given position. text is the analysis of its
// SQL, if it is a Query or Parse.
func (r *Request) add(m Message, text AnalysedSQL, position int) {
	switch m.Type {
	case wire.MsgQuery:
		// The server may skip a Query that follows messages which can fail. The Query then does not end the request.
		r.isIrregular = r.isIrregular || position > r.leadingClosesLen
		r.Statements = append(r.Statements, Statement{Facts: text.Facts, Text: m.Body, cached: text.cached})
		r.Len = position + m.Len()
	case wire.MsgFunctionCall:
		r.isIrregular = true
		function, _ := m.FunctionOID()
		r.Statements = append(r.Statements, Statement{Facts: sqltext.UnanalyzedFacts(), function: function})
		r.Len = position + m.Len()
	case wire.MsgSync:
		r.Len = position + m.Len()
	case wire.MsgParse:
		r.addParse(m, text)
	case wire.MsgBind:
		r.addBind(m)
	case wire.MsgExecute:
		executesLastBind := r.hasUnexecutedBind && bytes.Equal(m.ExecutePortalName(), r.lastPortal)
		r.mayRunOutOfOrder = r.mayRunOutOfOrder || !executesLastBind
		r.hasUnexecutedBind = false
	case wire.MsgClose:
		if position == r.leadingClosesLen && m.isInfallibleClose() {
			r.leadingClosesLen += m.Len()
		}
	case wire.MsgFlush:
		r.parsesBeforeFlush = len(r.parses)
	case wire.MsgDescribe:
	default:
		r.isIrregular = true
	}
}

func (r *Request) addParse(m Message, text AnalysedSQL) {
	parse, wellFormed := m.AsParse()
	if !wellFormed {
		r.isIrregular = true
		return
	}
	r.dependsOnPreparedState = r.dependsOnPreparedState || len(parse.Name) > 0
	r.parses = append(r.parses, Statement{Facts: text.Facts, Name: parse.Name, Text: parse.Text, cached: text.cached, hasTypes: parse.HasParameterTypes})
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
	bind, _ := m.AsBind()
	r.mayRunOutOfOrder = r.mayRunOutOfOrder || r.hasUnexecutedBind
	r.hasUnexecutedBind = true
	r.lastPortal = TruncateName(bind.Portal)

	name := TruncateName(bind.Statement)
	if parsed := r.lastParse(name); parsed != nil {
		r.Statements = append(r.Statements, *parsed)
		return
	}
	r.dependsOnPreparedState = r.dependsOnPreparedState || len(name) == 0
	statement := Statement{Facts: sqltext.UnanalyzedFacts(), Name: name}
	if r.prepared != nil {
		statement.Facts = r.prepared.Facts(name)
		statement.isPrepared = true
	}
	r.Statements = append(r.Statements, statement)
}
