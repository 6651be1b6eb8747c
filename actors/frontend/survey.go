package frontend

import (
	"bytes"

	"fencepost/actors/backend/prepared"
	"fencepost/internal/catalog"
	"fencepost/internal/reads"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// statement is one that a request runs.
type statement struct {
	// text is that of its Query, or of its Parse in the same request. Without one it is the client's prepared statement of this name.
	text, name []byte
	facts      sqltext.Facts
}

// course reads the statement. memory is for a prepared one's text.
func (o *own) course(s statement, memory *[]byte) sqltext.Course {
	if s.text == nil && o.names != nil {
		s.text = o.names.AppendText((*memory)[:0], s.name)
		if cap(s.text) <= maxPlain {
			*memory = s.text
		}
	}
	return sqltext.ReadCourse(s.text, s.facts)
}

// statementsIn calls run for the statements of the request that p begins with, as long as that returns true. size is that of the request; 0 if its end
// is not there, or it is not certain what it runs. co, if not nil, may have the facts of its first message.
func (o *own) statementsIn(p []byte, co *ticket, run func(statement) bool) (size int) {
	var parsed statement
	parses, n := 0, 0
	facts := func(text []byte) sqltext.Facts {
		if co != nil && co.read && n == 0 {
			return co.facts
		}
		return sqltext.Read(text, nil)
	}
	for m := range wire.Messages(p) {
		switch m.Type {
		case wire.MsgQuery:
			if !run(statement{text: m.Body, facts: facts(m.Body)}) || n > 0 { // it would be skipped, should a message before it fail
				return 0
			}
			return len(m.Whole)
		case wire.MsgSync:
			return n + len(m.Whole)
		case wire.MsgParse:
			x, ok := prepared.ReadParse(m.Body)
			if !ok {
				return 0
			}
			parsed = statement{x.Text, x.Name, facts(x.Text)}
			parses++
		case wire.MsgBind:
			_, rest := firstName(m.Body)
			s := parsed
			if name, _ := firstName(rest); parses == 0 || !bytes.Equal(name, parsed.name) {
				if o.names == nil || parses > 1 { // an earlier Parse may have made it
					return 0
				}
				s = statement{name: name, facts: o.names.Facts(name)}
			}
			if !run(s) {
				return 0
			}
		case wire.MsgExecute, wire.MsgDescribe, wire.MsgClose, wire.MsgFlush:
		default:
			return 0
		}
		n += len(m.Whole)
	}
	return 0
}

// survey is what a request outside of a block is, for the choice of its server.
type survey struct {
	read      bool // it runs SELECT, VALUES, TABLE or WITH first, or begins a READ ONLY block
	statement      // the first
	block     bool
	bare      bool // it is nothing but that BEGIN
	isolation sqltext.Isolation
	against   reads.Reason
}

// survey looks at the request that p begins with.
func (o *own) survey(p []byte, co *ticket, memory *[]byte) (s survey) {
	runs := 0
	var block leaving
	size := o.statementsIn(p, co, func(x statement) bool {
		if runs++; runs == 1 {
			s.statement, s.read = x, x.facts.Kind == sqltext.Select
			if k := x.facts.Kind; k != sqltext.Begin && k != sqltext.Opens && k != sqltext.Opaque {
				return s.read
			}
		} else if !s.block {
			return false
		}
		c := o.course(x, memory)
		if runs == 1 {
			s.block, s.isolation = c.Begins && c.Beginning.ReadOnly, c.Beginning.Isolation
			s.read = s.block
		}
		block.add(c, x.facts)
		return s.block
	})
	s.bare = s.block && runs == 1 && s.facts.Statements == 1
	switch {
	case block.why != 0:
		s.against = block.why
	case size == 0, size > maxDiverted, !s.block && size < len(p):
		s.against = reads.Pipeline
	}
	return s
}

// leaving finds what no standby may run, among statements of a READ ONLY block.
type leaving struct {
	ended bool
	why   reads.Reason
}

func (l *leaving) add(c sqltext.Course, f sqltext.Facts) {
	switch {
	case l.why != 0:
	case l.ended || c.Outlives:
		l.why = reads.Pipeline
	case c.Locks:
		l.why = reads.ByText(catalog.Locks)
	case c.Shares:
		l.why = reads.ByText(catalog.Server)
	case f.May(pinning):
		l.why = reads.Pinned
	case c.Primary:
		l.why = reads.ByText(catalog.Asked)
	}
	l.ended = l.ended || c.Ends
}
