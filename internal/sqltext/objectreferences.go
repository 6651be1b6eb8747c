package sqltext

import (
	"slices"
	"strings"
)

// ObjectReference is a function, relation, type or operator that a query uses.
type ObjectReference struct {
	// Schema is "" if the server finds the object through search_path.
	Schema string
	// Name is the object's name, or the keyword that implies an operator, such as IN.
	Name string
}

var (
	// operatorKeywords make the server look up an operator by its name.
	operatorKeywords = strings.Fields("like ilike similar between in nullif using natural")
	// syntaxKeywords may appear before a parenthesis or a string, or in the place of a type, but the server does not look them up by name.
	syntaxKeywords = strings.Fields(`select from where and or not case when then else as on join lateral only union intersect except all any some
		exists array row values distinct by having limit offset over filter materialized cast coalesce greatest least trim extract position
		operator escape zone to for both leading trailing
		bigint bit boolean char character decimal double float int integer interval numeric real smallint time timestamp varchar varying`)
	// afterFromList are the keywords that end a list of relations.
	afterFromList = strings.Fields("select values where group having window order limit offset union intersect except")
)

// ReferencedObjects returns the objects that a SELECT names, without duplicates. It goes by tokens and not by the grammar, so its result is
// reliable enough only for warnings.
func ReferencedObjects(query string) []ObjectReference {
	s := referenceSearch{Lexer: NewLexer([]byte(query)), levels: []parenLevel{{}}}
	for t := s.Next(); t.Class != EndOfText; t = s.Next() {
		schema := ""
		for t.IsName() && s.Peek().Char == '.' {
			schema = s.Identifier(t)
			s.Next()
			t = s.Next()
		}
		s.recordObject(schema, t)
		s.trackPosition(t)
	}
	return s.found
}

// parenLevel is the state of a referenceSearch for one level of nesting: the whole query, or the text in one pair of parentheses.
type parenLevel struct {
	opener      Token // the token before the parenthesis
	inFromList  bool
	pendingWith string // the name of the WITH query that is being defined
}

type referenceSearch struct {
	Lexer
	previous        Token
	closed          Token // the opener of the parentheses that were closed last
	levels          []parenLevel
	expectsRelation bool
	withQueries     []string
	found           []ObjectReference
}

func (s *referenceSearch) level() *parenLevel { return &s.levels[len(s.levels)-1] }

func (s *referenceSearch) add(schema, name string) {
	if r := (ObjectReference{schema, name}); !slices.Contains(s.found, r) {
		s.found = append(s.found, r)
	}
}

// recordObject notes the object that a token names, if there is one.
func (s *referenceSearch) recordObject(schema string, t Token) {
	switch {
	case t.Class == Operator && s.callsOperator(schema, t):
		s.add(schema, string(s.Bytes(t)))
	case !t.IsName():
	case schema == "" && s.impliesOperator(t):
		s.add("", strings.ToUpper(s.Identifier(t)))
	case schema == "" && s.Is(t, syntaxKeywords...):
	case s.namesObject(schema, t):
		s.add(schema, s.Identifier(t))
	}
}

func (s *referenceSearch) callsOperator(schema string, t Token) bool {
	if s.Is(s.level().opener, "operator") {
		return true
	}
	beginsItem := s.previous.Char == ',' || s.previous.Char == '(' || s.Is(s.previous, "select", "distinct", "all")
	meansAllColumns := t.Char == '*' && (beginsItem || schema != "" || s.previous.Char == '.')
	namesArgument := string(s.Bytes(t)) == "=>" || s.previous.Char == ':'
	return !meansAllColumns && !namesArgument
}

func (s *referenceSearch) impliesOperator(t Token) bool {
	isSimpleCase := s.Is(t, "case") && !s.Is(s.Peek(), "when")
	isDistinctFrom := s.Is(t, "distinct") && s.Is(s.Peek(), "from")
	return isSimpleCase || isDistinctFrom || s.Is(t, operatorKeywords...)
}

func (s *referenceSearch) namesObject(schema string, t Token) bool {
	switch next := s.Peek(); {
	case s.previous.Class == Cast, next.Class == String, s.Is(s.previous, "collate"):
		return true
	case s.Is(s.previous, "as"):
		return s.Is(s.level().opener, "cast")
	case next.Char == '(':
		followsRelation := s.level().inFromList && s.previous.Char == ')' && !s.Is(s.closed, "operator")
		return !followsRelation // A name that follows a relation is an alias with its column list.
	}
	isWithQuery := schema == "" && slices.Contains(s.withQueries, s.Identifier(t))
	return s.expectsRelation && !isWithQuery && !s.Is(t, "with")
}

// trackPosition updates the search's state after the token t, so that it knows in which part of the query the next token is.
func (s *referenceSearch) trackPosition(t Token) {
	expectsRelation := false
	switch {
	case t.Char == '(':
		expectsRelation = s.expectsRelation
		s.levels = append(s.levels, parenLevel{opener: s.previous, inFromList: expectsRelation})
	case t.Char == ')' && len(s.levels) > 1:
		s.closed = s.level().opener
		s.levels = s.levels[:len(s.levels)-1]
		s.withQueries = append(s.withQueries, s.level().pendingWith)
	case t.Char == ',':
		expectsRelation = s.level().inFromList
	case s.Is(t, "from", "join", "table"):
		isExpression := s.Is(s.previous, "distinct") || s.Is(s.level().opener, "extract", "trim", "substring", "overlay")
		expectsRelation = !isExpression
		s.level().inFromList = s.level().inFromList || expectsRelation
	case s.Is(t, "only", "lateral"):
		expectsRelation = s.expectsRelation
	case s.Is(t, afterFromList...):
		s.level().inFromList = false
	case s.Is(t, "as") && s.Peek().Char == '(':
		s.level().pendingWith = s.Identifier(s.previous)
	}
	s.previous = t
	s.expectsRelation = expectsRelation
}
