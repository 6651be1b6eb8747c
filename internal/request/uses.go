package request

import (
	"bytes"
	"iter"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Use is a message for which the server analyses a statement or runs it: a Query, a Parse, a Bind, or the Describe of a statement.
type Use struct {
	Message
	// SQL is the statement's text as Message.Text has it. It is empty if the text is not known.
	SQL   []byte
	Facts sqltext.Facts
	// KeepsPortal is set for a Bind unless it uses the unnamed portal and the Execute follows. LimitsRows says that this Execute has a
	// row limit. In both cases a later request may need the portal.
	KeepsPortal, LimitsRows bool
}

// Runs reports whether the message is a Query or a Bind.
func (u *Use) Runs() bool { return u.Type == wire.MsgQuery || u.Type == wire.MsgBind }

// Uses yields those of the last request that was read, which must be regular. p is what Read was given. Each is valid until the next.
func (r *Reader) Uses(p []byte) iter.Seq[Use] {
	return func(yield func(Use) bool) {
		statements, parses := r.request.Statements, r.request.parses
		for rest := p[:r.request.Len]; len(rest) > 0; {
			m, _ := First(rest)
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
				object, _ := m.Object()
				statement = r.request.statementNamed(object.Name)
			default:
				continue
			}
			use := Use{Message: m, SQL: r.StatementText(&statement), Facts: statement.Facts}
			if m.Type == wire.MsgBind {
				use.notePortal(rest)
			}
			if !yield(use) {
				return
			}
		}
	}
}

// statementNamed returns what a name stands for after the messages that have been read.
func (r *Request) statementNamed(name []byte) Statement {
	name = Significant(name)
	parsed := r.lastParse(name)
	switch {
	case parsed != nil:
		return *parsed
	case r.prepared == nil:
		return Statement{Facts: sqltext.Unread(), Name: name}
	}
	return Statement{Facts: r.prepared.Facts(name), Name: name, isPrepared: true}
}

// notePortal looks at the whole messages that follow a Bind.
func (u *Use) notePortal(following []byte) {
	next, _ := First(following)
	if next.Type == wire.MsgDescribe {
		next, _ = First(following[next.Len():])
	}
	bind, _ := u.Bind()
	u.KeepsPortal = len(bind.Portal) > 0 || next.Type != wire.MsgExecute || len(next.Portal()) > 0
	u.LimitsRows = !bytes.HasSuffix(next.Body, []byte{0, 0, 0, 0})
}

// AppendAsRequest appends a request that runs the statement of a Bind with the same parameters, on a connection that has not prepared it.
func (u *Use) AppendAsRequest(out []byte) []byte {
	out = appendHeader(out, wire.MsgParse, 1+len(u.SQL))
	out = append(append(out, 0), u.SQL...)

	bind, _ := u.Bind()
	out = appendHeader(out, wire.MsgBind, 2+len(bind.afterNames))
	out = append(append(out, 0, 0), bind.afterNames...)

	const allRowsOfUnnamed = "\x00\x00\x00\x00\x00"
	out = appendHeader(out, wire.MsgExecute, len(allRowsOfUnnamed))
	return wire.AppendSync(append(out, allRowsOfUnnamed...))
}
