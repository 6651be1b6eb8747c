package request

import (
	"bytes"
	"iter"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// StatementMessage is a message for which the server analyses a statement or runs it: a Query, a Parse, a Bind, or the Describe of a statement.
type StatementMessage struct {
	Message
	// SQL is the statement's text as Message.SQLText has it. It is empty if the text is not known.
	SQL   []byte
	Facts sqltext.Facts
	// KeepsPortal is set for a Bind that names a portal, or that is not followed by an Execute of the unnamed portal. For any other Bind,
	// LimitsRows says that its Execute has a row limit. If either is set, a later request may need the portal.
	KeepsPortal, LimitsRows bool
}

// IsQueryOrBind reports whether the message is a Query or a Bind. A Bind stands for the Execute of its portal.
func (u *StatementMessage) IsQueryOrBind() bool {
	return u.Type == wire.MsgQuery || u.Type == wire.MsgBind
}

// StatementMessages yields each StatementMessage of the last request that was read. That request must be complete and well-formed, and p must be
// the bytes that were passed to Read. Each yielded value is valid until the next is yielded.
func (r *Reader) StatementMessages(p []byte) iter.Seq[StatementMessage] {
	return func(yield func(StatementMessage) bool) {
		statements, parses := r.request.Statements, r.request.parses
		for rest := p[:r.request.Len]; len(rest) > 0; {
			m, _ := FirstMessage(rest)
			rest = rest[m.Len():]
			var statement Statement
			switch {
			case m.Type == wire.MsgQuery, m.Type == wire.MsgBind:
				statement = statements[0]
				statements = statements[1:]
			case m.Type == wire.MsgParse:
				statement = parses[0]
				parses = parses[1:]
			case m.Type == wire.MsgDescribe && !m.DescribesPortal():
				object, _ := m.AsDescribeOrClose()
				statement = r.request.statementNamed(object.Name)
			default:
				continue
			}
			use := StatementMessage{Message: m, SQL: r.StatementText(&statement), Facts: statement.Facts}
			if m.Type == wire.MsgBind {
				use.notePortal(rest)
			}
			if !yield(use) {
				return
			}
		}
	}
}

// statementNamed returns the statement that a name refers to after the messages that have been read.
func (r *Request) statementNamed(name []byte) Statement {
	name = TruncateName(name)
	parsed := r.lastParse(name)
	switch {
	case parsed != nil:
		return *parsed
	case r.prepared == nil:
		return Statement{Facts: sqltext.UnanalyzedFacts(), Name: name}
	}
	return Statement{Facts: r.prepared.Facts(name), Name: name, isPrepared: true}
}

// notePortal sets KeepsPortal and LimitsRows from the messages that follow a Bind. Those messages must be complete.
func (u *StatementMessage) notePortal(following []byte) {
	next, _ := FirstMessage(following)
	if next.Type == wire.MsgDescribe {
		next, _ = FirstMessage(following[next.Len():])
	}
	bind, _ := u.AsBind()
	u.KeepsPortal = len(bind.Portal) > 0 || next.Type != wire.MsgExecute || len(next.ExecutePortalName()) > 0
	u.LimitsRows = !bytes.HasSuffix(next.Body, []byte{0, 0, 0, 0})
}

// AppendAsRequest appends a request that runs the statement of a Bind with the same parameters, on a connection that has not prepared it.
func (u *StatementMessage) AppendAsRequest(out []byte) []byte {
	out = appendHeader(out, wire.MsgParse, 1+len(u.SQL))
	out = append(append(out, 0), u.SQL...)

	bind, _ := u.AsBind()
	out = appendHeader(out, wire.MsgBind, 2+len(bind.afterNames))
	out = append(append(out, 0, 0), bind.afterNames...)

	const allRowsOfUnnamed = "\x00\x00\x00\x00\x00"
	out = appendHeader(out, wire.MsgExecute, len(allRowsOfUnnamed))
	return wire.AppendSync(append(out, allRowsOfUnnamed...))
}
