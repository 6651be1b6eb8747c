package signals

import (
	"bytes"
	"maps"

	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// maxNames bounds the statements and the portals that are followed for one client.
const maxNames = 256

// prepared returns the client's statement of that name, or nil if that makes no call.
func (c *caller) prepared(name []byte) *statement {
	if c.Mode == shared.Session {
		return c.statements[string(request.Significant(name))]
	}
	names := c.session.Names
	if names == nil || !relay.NeedsResponder(names.Facts(name)) {
		return nil
	}
	return readStatement(names.Known(name))
}

// canDefine reports whether a Parse of that name can be answered without a server.
func (c *caller) canDefine(name []byte) bool {
	isTaken := c.statements[string(name)] != nil || c.session.Names != nil && c.session.Names.Has(name)
	return len(name) == 0 || !isTaken && len(c.statements) < maxNames
}

// define carries out such a Parse.
func (c *caller) define(message []byte) *pgerr.Error {
	m, _ := request.First(message)
	parse, _ := m.Parse()
	if c.Mode != shared.Session {
		return c.session.Offline(c.Client).Define(parse.Name, parse.Text)
	}
	s := readStatement(parse.Text)
	s.unsentParse = bytes.Clone(message)
	c.statements[string(parse.Name)] = s
	return nil
}

// forget carries out a Close without a server.
func (c *caller) forget(name []byte) {
	delete(c.statements, string(request.Significant(name)))
	c.session.Offline(c.Client).Forget(name)
}

// followStatements notes a message that goes to the server in session mode. facts are those of its text, if it has one.
func (c *caller) followStatements(m request.Message, facts sqltext.Facts) {
	switch m.Type {
	case wire.MsgQuery:
		delete(c.statements, "")
	case wire.MsgParse:
		parse, isWellFormed := m.Parse()
		delete(c.statements, string(parse.Name))
		if isWellFormed && relay.NeedsResponder(facts) && len(c.statements) < maxNames {
			c.statements[string(parse.Name)] = readStatement(parse.Text)
		}
	case wire.MsgClose:
		if object, _ := m.Object(); object.IsStatement() {
			delete(c.statements, string(request.Significant(object.Name)))
		}
	}
	switch {
	case !m.HasText():
	case facts.Deallocates() != "":
		delete(c.statements, facts.Deallocates())
	case facts.May(sqltext.Clears) && !facts.May(sqltext.Hidden):
		clear(c.statements)
	}
}

// doubtStatements is called when the server has refused a Parse as a duplicate. A name may then stand for an earlier statement.
func (c *caller) doubtStatements() {
	maps.DeleteFunc(c.statements, func(_ string, s *statement) bool { return s == nil || s.unsentParse == nil })
}

// unsentFor returns the statement that a message needs and that the server has not seen, or nil.
func (c *caller) unsentFor(m request.Message, facts sqltext.Facts) *statement {
	var s *statement
	switch {
	case len(c.statements) == 0:
	case m.Type == wire.MsgBind:
		if bind, hasNames := m.Bind(); hasNames {
			s = c.prepared(bind.Statement)
		}
	case m.Type == wire.MsgDescribe:
		if object, _ := m.Object(); object.IsStatement() {
			s = c.prepared(object.Name)
		}
	case m.HasText() && facts.Deallocates() != "":
		s = c.statements[facts.Deallocates()]
	}
	if s == nil || s.unsentParse == nil {
		return nil
	}
	return s
}
