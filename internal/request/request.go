package request

import (
	"iter"
	"slices"

	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Request is one Query, one FunctionCall, or one batch of the extended protocol up to its Sync.
type Request struct {
	// Len is the length in bytes, including the last message. It is 0 until the last message has arrived.
	Len int
	// Statements are the statements that the request runs, in the order of their messages. A Query counts as one, even if its text has
	// several.
	Statements []Statement

	prepared PreparedStatements // may be nil

	// parses are the request's Parse messages, in order. parseByName indexes the entries after the first maxSearchedParses.
	parses      []Statement
	parseByName map[string]int
	// parsesBeforeFlush is the number of parses that a Flush follows. The client may bind those statements once it has the answers.
	parsesBeforeFlush int

	// leadingClosesLen is the length of the infallible Close messages (see isInfallibleClose) that the request begins with.
	leadingClosesLen int

	// lastPortal is the portal of the last Bind, and hasUnexecutedBind says that no Execute has followed that Bind.
	lastPortal        []byte
	hasUnexecutedBind bool
	// mayRunOutOfOrder is set unless Binds and Executes alternate, and each Execute runs the portal of the Bind before it.
	mayRunOutOfOrder bool

	// isIrregular is set by a malformed Parse, a FunctionCall, a Query after anything but leading Close messages, and any other message
	// that is not of the extended protocol.
	isIrregular bool
	// endsInsideMessage is set if the bytes that were read end with a part of a message.
	endsInsideMessage bool
	// partialMessage is the incomplete message at the end of the bytes that were read, if its header has arrived.
	partialMessage Message
	// dependsOnPreparedState is set if the request may act differently when it is sent a second time (see ParsesNamedOrReusesUnnamed).
	dependsOnPreparedState bool
}

// Statement is SQL that a request runs, or the function of a FunctionCall.
type Statement struct {
	Facts sqltext.Facts
	// Name is the name of the prepared statement. It is empty for the unnamed statement, a Query and a FunctionCall.
	Name []byte
	// Text is the text of the Query, or of the statement's Parse if the Parse is part of the same request. Otherwise it is nil.
	Text []byte

	cached     *sqlCacheEntry
	hasTypes   bool   // the Parse declares parameter types
	isPrepared bool   // the text is to be looked up by Name in Request.prepared, which may not have it
	function   uint32 // the OID in a FunctionCall
}

// IsComplete reports whether the request's last message has arrived.
func (r *Request) IsComplete() bool { return r.Len > 0 }

// IsCompleteAndWellFormed reports whether the request is complete, and is either a Query or a batch of the extended protocol in which each
// Parse is well-formed. The bodies of the other messages are not checked. Close messages may precede the Query.
func (r *Request) IsCompleteAndWellFormed() bool { return r.IsComplete() && !r.isIrregular }

// ParsesNamedOrReusesUnnamed reports whether the request prepares a named statement, or uses the unnamed statement of an earlier request. Such
// a request may act differently when it is sent a second time.
func (r *Request) ParsesNamedOrReusesUnnamed() bool { return r.dependsOnPreparedState }

// RunsOrPrepares reports whether matches is true for any statement that the request runs or parses.
func (r *Request) RunsOrPrepares(matches func(Statement) bool) bool {
	return slices.ContainsFunc(r.Statements, matches) || slices.ContainsFunc(r.parses, matches)
}

// IsOneSelectOrDML reports whether the request is complete and runs one SELECT, INSERT, UPDATE, DELETE or the like.
func (r *Request) IsOneSelectOrDML() bool {
	return r.IsComplete() && len(r.Statements) == 1 && r.Statements[0].Facts.Has(sqltext.SingleDML)
}

// OnlyManagesStatements reports whether the request is complete and only prepares, describes, closes or deallocates statements. A
// DEALLOCATE counts only if it names one statement and is alone in its text.
func (r *Request) OnlyManagesStatements() bool {
	runs := func(s Statement) bool { return s.Facts.DeallocatedName() == "" }
	return r.IsComplete() && !slices.ContainsFunc(r.Statements, runs)
}

// StartsWithSelect reports whether the first statement is a SELECT, VALUES, TABLE or WITH. It may write all the same.
func (r *Request) StartsWithSelect() bool {
	return len(r.Statements) > 0 && r.Statements[0].Facts.Kind == sqltext.KindSelect
}

// MayOpenTransaction reports whether the statement may leave a transaction open.
func (s *Statement) MayOpenTransaction() bool {
	return s.Facts.Kind == sqltext.KindBegin || s.Facts.Kind == sqltext.KindBeginAndMore || s.Facts.Kind == sqltext.KindUnknown
}

// Kind returns the combined kind of the request's statements. It returns sqltext.KindUnknown unless it is certain which statements run and
// in which order. For an incomplete request, it returns the kind of the messages so far, or KindUnknown if the last one is cut off.
func (r *Request) Kind() sqltext.Kind {
	if r.isIrregular || r.endsInsideMessage || r.mayRunOutOfOrder {
		return sqltext.KindUnknown
	}
	kind := sqltext.KindEmpty
	for i := range r.Statements {
		s := &r.Statements[i]
		if !r.knowsText(s) {
			return sqltext.KindUnknown
		}
		kind = kind.FollowedBy(s.Facts.Kind)
	}
	if kind == sqltext.KindCommit && r.hasUnexecutedBind {
		return sqltext.KindUnknown
	}
	return kind
}

func (r *Request) knowsText(s *Statement) bool {
	if s.isPrepared {
		return r.prepared.HasText(s.Name)
	}
	return s.Text != nil
}

// IndirectSideEffects returns what the request's statements can do indirectly, through code such as triggers.
func (r *Request) IndirectSideEffects(c *catalog.Catalog) catalog.SideEffects {
	var effects catalog.SideEffects
	for i := range r.Statements {
		effects.Merge(r.statementSideEffects(c, &r.Statements[i]))
	}
	// asyncpg sends Parse and Flush, and binds the statement when it has the answer. That Bind gets the same server connection,
	// which by then must be ready for currval() and lastval().
	for i := range r.parses[:r.parsesBeforeFlush] {
		effects.Flags |= r.statementSideEffects(c, &r.parses[i]).Flags & catalog.ReadsCurrval
	}
	if r.partialMessage.Type == wire.MsgBind {
		effects.Flags |= r.sideEffectsOfPartialBind(c).Flags & catalog.ReadsCurrval
	}
	return effects
}

// SideEffectsByStatement iterates over the statements that the request runs or parses, with the side effects of each.
func (r *Request) SideEffectsByStatement(c *catalog.Catalog) iter.Seq2[*Statement, catalog.SideEffects] {
	return func(yield func(*Statement, catalog.SideEffects) bool) {
		for _, list := range [...][]Statement{r.Statements, r.parses} {
			for i := range list {
				if !yield(&list[i], r.statementSideEffects(c, &list[i])) {
					return
				}
			}
		}
	}
}

// sideEffectsOfPartialBind returns the side effects of a Bind whose parameters are still arriving. The Bind's names already say which
// statement it runs.
func (r *Request) sideEffectsOfPartialBind(c *catalog.Catalog) catalog.SideEffects {
	bind, hasNames := r.partialMessage.AsBind()
	if !hasNames {
		return catalog.SideEffects{}
	}
	name := TruncateName(bind.Statement)
	if parsed := r.lastParse(name); parsed != nil {
		return r.statementSideEffects(c, parsed)
	}
	return r.statementSideEffects(c, &Statement{Name: name, isPrepared: r.prepared != nil})
}

// HasUnanalysedSQL reports whether the request has SQL that is too long to be analysed, or binds an unnamed statement whose text is not
// kept. The result of IndirectSideEffects may then be incomplete.
func (r *Request) HasUnanalysedSQL() bool {
	for i := range r.Statements {
		s := &r.Statements[i]
		bindsEarlierUnnamed := s.isPrepared && len(s.Name) == 0
		if len(s.Text) > sqltext.MaxAnalyzedBytes || bindsEarlierUnnamed && !r.knowsText(s) {
			return true
		}
	}
	return r.partialMessage.HasSQL() && r.partialMessage.IsTooLongToAnalyse()
}

// ShowsNoStatementYet reports whether the request is incomplete, and its whole messages are only such as Describe, Close and Flush. A part
// of any message may follow them.
func (r *Request) ShowsNoStatementYet() bool {
	hasStatements := len(r.Statements) > 0 || len(r.parses) > 0
	return !r.IsComplete() && !r.isIrregular && !hasStatements
}

// MayCallCurrval reports whether the request may call currval() or lastval().
func (r *Request) MayCallCurrval(c *catalog.Catalog) bool {
	return r.IndirectSideEffects(c).Flags&catalog.ReadsCurrval != 0
}

func (r *Request) statementSideEffects(c *catalog.Catalog, s *Statement) catalog.SideEffects {
	switch {
	case s.Text != nil:
		text := AnalysedSQL{cached: s.cached}
		var effects catalog.SideEffects
		text.FindSideEffects(&effects, c, s.Text, s.hasTypes)
		return effects
	case s.isPrepared:
		effects, _ := r.prepared.SideEffects(c, s.Name)
		return effects
	case s.function != 0:
		return c.FastPathCallEffects(s.function)
	}
	return catalog.SideEffects{}
}
