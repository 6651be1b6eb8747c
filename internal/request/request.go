package request

import (
	"slices"

	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Request is one Query, one FunctionCall, or one batch of the extended protocol up to its Sync.
type Request struct {
	// Len is the length in bytes, including the last message. It is 0 while that has not arrived.
	Len int
	// Statements are those that the request runs, in the order of their messages. A Query counts as one, whatever its text has.
	Statements []Statement

	prepared Prepared // may be nil

	// parses are the request's Parse messages, in order. parseByName indexes those after the first maxSearchedParses.
	parses      []Statement
	parseByName map[string]int
	// parsesBeforeFlush counts those whose answers the client asks for with a Flush. It may bind them once it has the answers.
	parsesBeforeFlush int

	// closesLen is the length of the Close messages that the request begins with, as far as these cannot fail.
	closesLen int

	// lastPortal is the portal of the last Bind, and hasUnexecutedBind says that no Execute has followed that Bind.
	lastPortal        []byte
	hasUnexecutedBind bool
	// mayRunOutOfOrder is set unless each Execute follows the Bind of its portal with no other Bind between them.
	mayRunOutOfOrder bool

	// isIrregular is set if a message is malformed, or is not one that drivers put into a request.
	isIrregular bool
	// endsInsideMessage is set if the bytes that were read end with a part of a message.
	endsInsideMessage bool
	// partial is that message, if its header has arrived.
	partial Message
	// dependsOnHistory is set if the request would act differently when it is sent a second time.
	dependsOnHistory bool
}

// Statement is SQL that a request runs, or the function of a FunctionCall.
type Statement struct {
	Facts sqltext.Facts
	// Name is the statement that a Bind names.
	Name []byte
	// Text is that of the Query, or of the Parse if that is part of the same request. Otherwise it is nil.
	Text []byte

	cached     *cachedText
	hasTypes   bool   // the Parse declares parameter types
	isPrepared bool   // Request.prepared knows it by its Name, if anybody does
	function   uint32 // the OID in a FunctionCall
}

// IsComplete reports whether the request's last message has arrived.
func (r *Request) IsComplete() bool { return r.Len > 0 }

// IsRegular reports whether the request is complete and has nothing but a Query, or well-formed messages of the extended protocol.
// Close messages may precede the Query.
func (r *Request) IsRegular() bool { return r.IsComplete() && !r.isIrregular }

// DependsOnHistory reports whether the request makes a named statement, or uses the unnamed statement of an earlier request.
func (r *Request) DependsOnHistory() bool { return r.dependsOnHistory }

// RunsOrPrepares reports whether the request runs a statement that matches, or has the Parse of one.
func (r *Request) RunsOrPrepares(matches func(Statement) bool) bool {
	return slices.ContainsFunc(r.Statements, matches) || slices.ContainsFunc(r.parses, matches)
}

// IsOnePlainStatement reports whether the request is complete and runs one SELECT, INSERT, UPDATE, DELETE or the like.
func (r *Request) IsOnePlainStatement() bool {
	return r.IsComplete() && len(r.Statements) == 1 && r.Statements[0].Facts.Is(sqltext.Plain)
}

// RunsNothing reports whether the request is complete and only prepares, describes, closes or deallocates statements.
func (r *Request) RunsNothing() bool {
	runs := func(s Statement) bool { return s.Facts.Deallocates() == "" }
	return r.IsComplete() && !slices.ContainsFunc(r.Statements, runs)
}

// BeginsWithRead reports whether the first statement is a SELECT, VALUES, TABLE or WITH. It may write all the same.
func (r *Request) BeginsWithRead() bool {
	return len(r.Statements) > 0 && r.Statements[0].Facts.Kind == sqltext.Select
}

// MayOpenTransaction reports whether the statement may leave a transaction open.
func (s *Statement) MayOpenTransaction() bool {
	return s.Facts.Kind == sqltext.Begin || s.Facts.Kind == sqltext.Opens || s.Facts.Kind == sqltext.Opaque
}

// Kind is what the statements are when taken together. It is Opaque unless it is certain which statements run and in which order.
// For a request that is not complete it is the kind of what has arrived.
func (r *Request) Kind() sqltext.Kind {
	if r.isIrregular || r.endsInsideMessage || r.mayRunOutOfOrder {
		return sqltext.Opaque
	}
	kind := sqltext.Empty
	for i := range r.Statements {
		s := &r.Statements[i]
		if !r.knowsText(s) {
			return sqltext.Opaque
		}
		kind = kind.Then(s.Facts.Kind)
	}
	if kind == sqltext.Commit && r.hasUnexecutedBind {
		return sqltext.Opaque
	}
	return kind
}

func (r *Request) knowsText(s *Statement) bool {
	if s.isPrepared {
		return r.prepared.HasText(s.Name)
	}
	return s.Text != nil
}

// Reach returns what the request's statements can do through code that their texts do not show.
func (r *Request) Reach(c *catalog.Catalog) catalog.Reach {
	var reach catalog.Reach
	for i := range r.Statements {
		reach.Add(r.statementReach(c, &r.Statements[i]))
	}
	// asyncpg sends Parse and Flush, and binds the statement when it has the answer. That Bind gets the same server connection,
	// which by then must be ready for currval() and lastval().
	for i := range r.parses[:r.parsesBeforeFlush] {
		reach.Does |= r.statementReach(c, &r.parses[i]).Does & catalog.ReadsSequences
	}
	if r.partial.Type == wire.MsgBind {
		reach.Does |= r.reachOfPartialBind(c).Does & catalog.ReadsSequences
	}
	return reach
}

// reachOfPartialBind is the reach of a Bind whose parameters are still arriving. Its names already say which statement it runs.
func (r *Request) reachOfPartialBind(c *catalog.Catalog) catalog.Reach {
	bind, hasNames := r.partial.Bind()
	if !hasNames {
		return catalog.Reach{}
	}
	name := Significant(bind.Statement)
	if parsed := r.lastParse(name); parsed != nil {
		return r.statementReach(c, parsed)
	}
	return r.statementReach(c, &Statement{Name: name, isPrepared: r.prepared != nil})
}

// HasUnreadText reports whether the request has SQL that is too long to wait for, or binds an unnamed statement whose text is not kept.
// Reach may then lack something.
func (r *Request) HasUnreadText() bool {
	for i := range r.Statements {
		s := &r.Statements[i]
		bindsEarlierUnnamed := s.isPrepared && len(s.Name) == 0
		if len(s.Text) > sqltext.MaxRead || bindsEarlierUnnamed && !r.knowsText(s) {
			return true
		}
	}
	return r.partial.HasText() && r.partial.IsLong()
}

// ShowsNoStatementYet reports whether the request is incomplete and so far has only messages such as Describe, Close and Flush.
func (r *Request) ShowsNoStatementYet() bool {
	hasStatements := len(r.Statements) > 0 || len(r.parses) > 0
	return !r.IsComplete() && !r.isIrregular && !hasStatements
}

// ReadsSequences reports whether the request may call currval() or lastval().
func (r *Request) ReadsSequences(c *catalog.Catalog) bool {
	return r.Reach(c).Does&catalog.ReadsSequences != 0
}

func (r *Request) statementReach(c *catalog.Catalog, s *Statement) catalog.Reach {
	switch {
	case s.Text != nil:
		text := Text{cached: s.cached}
		var reach catalog.Reach
		text.FindReach(&reach, c, s.Text, s.hasTypes)
		return reach
	case s.isPrepared:
		reach, _ := r.prepared.Reach(c, s.Name)
		return reach
	case s.function != 0:
		return c.Function(s.function)
	}
	return catalog.Reach{}
}
