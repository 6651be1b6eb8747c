package request

import (
	"bytes"
	"slices"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Empty is a request that runs no statement, and that every server answers in the same way. It is an empty Query, or a batch that
// only closes statements and uses empty ones. A lone Sync is the shortest such batch.
type Empty struct {
	// Len is the length in bytes.
	Len int
	// Answer is what a server says, without the ReadyForQuery.
	Answer []byte
	// IsComplete says that a ReadyForQuery is due. Otherwise the batch goes on later, as asyncpg's does after Parse, Describe and Flush.
	IsComplete bool
	IsQuery    bool
	// Closed are the names of the statements that it closes.
	Closed [][]byte
	// Parsed is its Parse. Parsed.Text is nil if it has none.
	Parsed Parse
	// Binds and DescribesPortal are about the unnamed portal.
	Binds, DescribesPortal bool
}

// ReadEmpty reports whether p begins with an Empty request. The result points into p. prepared may be nil.
func (r *Reader) ReadEmpty(p []byte, prepared Prepared) (Empty, bool) {
	var empty Empty
	for empty.Len < len(p) && !empty.IsComplete {
		m, hasHeader := First(p[empty.Len:])
		isWellFormed := hasHeader && m.IsWhole() && m.HasValidSize()
		if !isWellFormed || !r.addToEmpty(&empty, m, prepared) {
			return Empty{}, false
		}
		empty.Len += m.Len()
	}
	// The rest of an incomplete batch may go to a server, which would lack the portal.
	return empty, empty.IsComplete || empty.Len > 0 && !empty.Binds
}

// addToEmpty takes the next message. It reports false if only a server can answer that.
func (r *Reader) addToEmpty(e *Empty, m Message, prepared Prepared) bool {
	switch m.Type {
	case wire.MsgQuery:
		_, wellFormed := wire.QueryText(m.Body)
		if e.Len > 0 || !wellFormed || !sqltext.IsEmpty(m.Body) {
			return false
		}
		e.IsQuery = true
		e.IsComplete = true
		e.answer(wire.MsgEmptyQueryResponse)
	case wire.MsgParse:
		parse, wellFormed := m.Parse()
		if !wellFormed || !isEmptyStatement(parse.Text) || !e.mayDefine(parse.Name, prepared) {
			return false
		}
		e.Parsed = parse
		e.answer(wire.MsgParseComplete)
	case wire.MsgBind:
		bind, _ := m.Bind()
		if len(bind.Portal) > 0 || !bind.hasNoParameters() || !r.namesEmptyStatement(e, bind.Statement, prepared) {
			return false
		}
		e.Binds = true
		e.answer(wire.MsgBindComplete)
	case wire.MsgDescribe:
		return r.describeInEmpty(e, m, prepared)
	case wire.MsgExecute:
		const unnamedSize = 5 // an empty name and the row limit
		if !e.Binds || m.Size != unnamedSize || len(m.Portal()) > 0 {
			return false
		}
		e.answer(wire.MsgEmptyQueryResponse)
	case wire.MsgClose:
		return e.close(m)
	case wire.MsgSync, wire.MsgFlush:
		e.IsComplete = m.Type == wire.MsgSync
		return m.Size == 0
	default:
		return false
	}
	return true
}

func (r *Reader) describeInEmpty(e *Empty, m Message, prepared Prepared) bool {
	switch object, wellFormed := m.Object(); {
	case !wellFormed:
		return false
	case object.IsStatement() && r.namesEmptyStatement(e, object.Name, prepared):
		e.answer(wire.MsgParameterDescription, 0, 0)
	case object.Kind == wire.ObjectPortal && len(object.Name) == 0 && e.Binds:
		e.DescribesPortal = true
	default:
		return false
	}
	e.answer(wire.MsgNoData)
	return true
}

func (e *Empty) close(m Message) bool {
	switch object, wellFormed := m.Object(); {
	case !wellFormed:
		return false
	case object.IsStatement():
		e.Closed = append(e.Closed, Significant(object.Name))
	case object.Kind != wire.ObjectPortal || len(object.Name) == 0: // A client without a server has no named portal to close.
		return false
	}
	e.answer(wire.MsgCloseComplete)
	return true
}

func (e *Empty) answer(messageType byte, body ...byte) {
	e.Answer = append(appendHeader(e.Answer, messageType, len(body)), body...)
}

func (e *Empty) hasClosed(name []byte) bool {
	return slices.ContainsFunc(e.Closed, func(closed []byte) bool { return bytes.Equal(closed, name) })
}

// mayDefine allows only a Parse that would act the same at the beginning of the request.
func (e *Empty) mayDefine(name []byte, prepared Prepared) bool {
	isTaken := len(name) > 0 && prepared != nil && prepared.HasText(name)
	return e.Parsed.Text == nil && !isTaken && !e.hasClosed(name)
}

func (r *Reader) namesEmptyStatement(e *Empty, name []byte, prepared Prepared) bool {
	name = Significant(name)
	switch {
	case e.hasClosed(name):
		return false
	case e.Parsed.Text != nil && bytes.Equal(name, e.Parsed.Name):
		return true
	}
	return prepared != nil && prepared.Facts(name).Kind == sqltext.Empty && isEmptyStatement(r.PreparedText(prepared, name))
}

func isEmptyStatement(text []byte) bool { return sqltext.IsEmpty(text) && declaresNoParameters(text) }
