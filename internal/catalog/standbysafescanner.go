package catalog

import "fencepost/internal/sqltext"

// standbyDeps lists what a function body or a stored expression needs from the server that runs it. It does not depend on the rest of the
// catalog.
type standbyDeps struct {
	primaryReason NeedsPrimaryReason
	usesSequence  bool // the code calls a sequence function, even if primaryReason outranks UsesSequence
	names         []nameDep
	objects       []objectID
	settingsRead  []string // the names that the code passes to current_setting
}

type nameDep struct {
	name      sqltext.Hash
	position  namePosition
	mustExist bool // the statement fails unless an object has this name
}

// safetyScanner finds the names in a text of SQL or PL/pgSQL, and the position in which each is used. If deps is set, it records the names
// there. Otherwise the text is a client's, and the names are looked up in safety at once.
//
// The scanner knows no grammar except that of FROM. Where it cannot tell what a name is, it counts more uses than the name really has.
type safetyScanner struct {
	safety    *standbySafety
	deps      *standbyDeps
	l         sqltext.Lexer
	isPLpgSQL bool

	// acceptsAnyCommand makes the scanner go through a client's text even if the text does not begin like a query.
	acceptsAnyCommand bool

	primaryReason NeedsPrimaryReason
	shape         sqltext.Hash
	// usesSequence says that a name in the text has the reason UsesSequence. It stays set when another part of the text raises
	// primaryReason higher.
	usesSequence bool
	// customSettings are collected only if collectsSettings is set.
	customSettings   []string
	collectsSettings bool

	last, beforeName           sqltext.Token // the previous token, and the token before the current qualified name
	lastClass, beforeNameClass keywordClass
	schema                     sqltext.Hash // the name before the last dot
	atFromItem                 bool         // an item of FROM begins here
	afterFromItem              bool         // the previous token may have ended an item of FROM
	inIsDistinct               bool         // the last DISTINCT was part of IS [NOT] DISTINCT
	sawUpdate                  bool         // the statement has had UPDATE followed by a name
	sawAge, sawXmin            bool
	hasFunctionInFrom          bool               // a function is an item of FROM, so x in x.f may be a scalar
	scalarFieldReason          NeedsPrimaryReason // the reason of all x.f; counts only with hasFunctionInFrom

	depth    int
	levels   [64]parenLevel
	ctes     [64]cteName
	cteCount int // the used entries of ctes
}

// parenLevel is the scanner's state within one pair of parentheses or brackets.
type parenLevel struct {
	opener            keywordClass
	inFrom            bool
	inWith, recursive bool
}

// cteName is the name of a WITH query.
type cteName struct {
	name      sqltext.Hash
	bodyStart int32 // the offset of the query's body in the text
	depth     uint8
	visible   bool // false within the query's own body, where the name means a relation, unless the query is recursive
}

func (s *safetyScanner) raiseReason(r NeedsPrimaryReason) {
	s.primaryReason = max(s.primaryReason, r)
	s.usesSequence = s.usesSequence || r == UsesSequence
}

func (s *safetyScanner) nextToken() sqltext.Token {
	t := s.l.NextWithComments()
	for ; t.Class == sqltext.Comment; t = s.l.NextWithComments() {
		if s.deps == nil && sqltext.HasPrimaryHint(s.l.Bytes(t)) {
			s.raiseReason(PrimaryHintComment)
		}
	}
	return t
}

func (s *safetyScanner) scan() {
	next := s.nextToken()
	if s.deps == nil && !s.acceptsAnyCommand && !startsQuery(s.l, next) {
		s.primaryReason = NotARead
		return
	}
	for next.Class != sqltext.EndOfText {
		t := next
		next = s.nextToken()
		if t.IsName() {
			s.scanName(t, next)
		} else if !s.scanNonName(t, next) {
			s.raiseReason(Unparsable)
			return
		}
		// Verdicts are cached with a client's string literals masked, so the caller has to check those literals itself.
		if s.deps != nil && t.Class == sqltext.String && sqltext.MentionsRelativeTime(s.l.Bytes(t)) {
			s.raiseReason(ReadsTransactionTime)
		}
		s.last = t
	}
	if s.sawAge && s.sawXmin { // age(xmin) depends on the server's own transaction counter
		s.raiseReason(ReadsServerState)
	}
	if s.hasFunctionInFrom {
		s.raiseReason(s.scalarFieldReason)
	}
}

// startsQuery reports whether the statement whose first token is t begins with SELECT, WITH, VALUES or TABLE, after any opening
// parentheses.
func startsQuery(l sqltext.Lexer, t sqltext.Token) bool {
	for t.Char == '(' {
		t = l.Next()
	}
	return l.Is(t, "select", "with", "values", "table")
}

// scanNonName handles a token that is not a name. It returns false if the parentheses are unbalanced or nested too deeply.
func (s *safetyScanner) scanNonName(t, next sqltext.Token) bool {
	item := s.atFromItem
	switch t.Char {
	case '.':
		if !s.last.IsName() {
			s.beforeName = s.last
			s.beforeNameClass = kwNone
			s.afterFromItem = false
		}
		return true
	case '(', '[':
		s.depth++
		if s.depth == len(s.levels) {
			return false
		}
		s.levels[s.depth] = parenLevel{opener: s.lastClass, inFrom: item}
	case ')', ']':
		s.depth--
		if s.depth < 0 {
			return false
		}
		for i := range s.ctes[:s.cteCount] {
			q := &s.ctes[i]
			q.visible = q.visible || int(q.depth) == s.depth && int(q.bodyStart) < t.Start
		}
		s.atFromItem = false
		s.afterFromItem = s.levels[s.depth].inFrom && s.levels[s.depth+1].opener != kwBeforeOperand
		s.lastClass = kwNone
		return true
	case ',':
		item = s.levels[s.depth].inFrom
	case ';':
		if s.deps == nil && !next.EndsStatement() {
			s.raiseReason(MultipleStatements)
		}
		item = false
		s.depth = 0
		s.levels[0] = parenLevel{}
		s.cteCount = 0
		s.sawUpdate = false
	default:
		item = false
		if t.Class == sqltext.Operator && string(s.l.Bytes(t)) != "=>" {
			h, _ := s.l.Hash(t)
			s.addName(h, asOperator, s.deps == nil)
		}
	}
	s.atFromItem = item
	s.afterFromItem = false
	s.lastClass = kwNone
	return true
}

func (s *safetyScanner) scanName(t, next sqltext.Token) {
	h, ascii := s.l.Hash(t)
	s.shape = (s.shape ^ h) * 0x9e3779b97f4a7c15
	qualified := s.last.Char == '.'
	if !qualified {
		s.beforeName = s.last
		s.beforeNameClass = s.lastClass
	}
	s.lastClass = kwNone
	isFieldOfExpression := qualified && (s.beforeName.Char == ')' || s.beforeName.Char == ']' || s.beforeName.Class == sqltext.Parameter) && s.isFollowedByDot(s.beforeName)
	if next.Char == '.' && !isFieldOfExpression && !s.isPLpgSQL {
		s.schema = h
		return
	}
	w, p := builtinWords.get(h), kwNone
	if w != nil && t.Class == sqltext.Word && !qualified && (s.beforeNameClass != kwAs || w.keywordClass == kwNot) && next.Char != '.' {
		p = w.keywordClass
	}
	n := hashedName{h, !ascii}
	if !qualified {
		s.addPossibleName(hashedName{hash: h}, asOperator) // a word such as LIKE stands for operators; see impliedOperators
	}
	if p != kwNone && s.scanKeyword(p, t, next) {
		s.lastClass = p
		s.afterFromItem = false
		if next.Char == '(' { // a function may be named join
			s.addPossibleName(n, asFunction)
		}
		return
	}
	if next.Char == '.' && !isFieldOfExpression { // a variable may be declared with the type of a column
		s.addPossibleName(n, asType)
		s.schema = h
		return
	}
	item, alias := s.atFromItem, s.afterFromItem && (w == nil || !w.isCallable) || s.beforeNameClass == kwAs
	s.atFromItem = false
	s.afterFromItem = false
	switch {
	case s.levels[s.depth].inWith && !qualified && s.scanCTEName(h, next):
	case next.Char == '(' && (alias || s.beforeName.Class == sqltext.Cast):
		s.addPossibleName(n, asType)
	case next.Char == '(':
		s.hasFunctionInFrom = s.hasFunctionInFrom || item
		s.scanCall(n, w, t)
		if w != nil && t.Class == sqltext.Word && (w.keywordClass == kwExtract || w.keywordClass == kwCast) {
			s.lastClass = w.keywordClass
		} else if !qualified && s.l.Is(t, "operator") {
			s.lastClass = kwBeforeOperand
		}
	case item:
		s.scanRelation(h, qualified)
		s.afterFromItem = true
	default:
		s.scanOtherName(n, w, t, next, isFieldOfExpression)
	}
}

// isFollowedByDot reports whether the token after t is a dot.
func (s *safetyScanner) isFollowedByDot(t sqltext.Token) bool {
	l := s.l
	l.Seek(t.End)
	return l.Next().Char == '.'
}

// scanKeyword handles a word of class p. It returns false if the word may be an ordinary name in this place.
func (s *safetyScanner) scanKeyword(p keywordClass, t, next sqltext.Token) bool {
	at := &s.levels[s.depth]
	switch p {
	case kwSelect, kwValues:
		if p == kwValues && next.Char != '(' || t.End-t.Start == len("perform") && (!s.isPLpgSQL || s.atFromItem || at.inFrom) {
			return false
		}
		at.inFrom = false
		at.inWith = false
		s.atFromItem = false
	case kwTable:
		at.inFrom = false
		at.inWith = false
		s.atFromItem = true
	case kwWith:
		if s.atFromItem || !at.inFrom && (s.isPLpgSQL || s.last.Class == sqltext.EndOfText || s.last.Char == '(' || s.last.Char == ';') {
			at.inFrom = false
			at.inWith = true
			at.recursive = s.l.Is(next, "recursive")
			s.atFromItem = false
		}
	case kwRecursive:
		return s.beforeNameClass == kwWith
	case kwFrom:
		if (s.beforeNameClass != kwDistinct || !s.inIsDistinct) && at.opener != kwExtract {
			at.inFrom = true
			at.inWith = false
			s.atFromItem = true
		}
	case kwJoin:
		at.inFrom = true
		s.atFromItem = true
	case kwRows:
		return s.atFromItem && s.l.Is(next, "from")
	case kwEndOfFrom, kwGroup:
		at.inFrom, s.atFromItem = at.inFrom && p == kwGroup && !s.l.Is(next, "by"), false // WITHIN GROUP does not end FROM
	case kwFor:
		if s.l.Is(next, "update", "share") || s.l.Is(next, "no", "key") && s.l.Is(s.l.Peek(), "key", "share") {
			s.raiseReason(AcquiresLocks)
		}
	case kwDistinct:
		s.inIsDistinct = s.beforeNameClass == kwIs || s.beforeNameClass == kwNot
	case kwInto:
		at.inFrom = false
		if !s.isPLpgSQL || s.l.Is(s.last, "insert", "merge") {
			s.raiseReason(WritesData)
		}
	case kwFromItemPrefix, kwAs, kwNot:
	case kwIs, kwBeforeOperand:
		return !s.atFromItem // a table may be named "by"
	default:
		s.scanAmbiguousKeyword(p, next)
		return false
	}
	return true
}

// scanAmbiguousKeyword handles a keyword that may also be the name of a column.
func (s *safetyScanner) scanAmbiguousKeyword(p keywordClass, next sqltext.Token) {
	switch {
	case p == kwTransactionTime:
		s.raiseReason(ReadsTransactionTime)
	case p == kwUpdate:
		s.sawUpdate = s.sawUpdate || next.IsName() && !s.l.Is(next, "from")
	case p == kwSet && s.sawUpdate, p == kwDelete && s.l.Is(next, "from") && s.last.Char != ',' && s.beforeNameClass != kwSelect:
		s.raiseReason(WritesData)
	case p == kwExecute && s.isPLpgSQL:
		s.raiseReason(UsesUnknownObject)
	}
}

// scanCTEName reports whether name begins the definition of a WITH query, and records it if so. t is the token after the name.
func (s *safetyScanner) scanCTEName(name sqltext.Hash, t sqltext.Token) bool {
	if s.last.Char != ',' && s.beforeNameClass != kwWith && s.beforeNameClass != kwRecursive {
		return false
	}
	l := s.l
	if t.Char == '(' {
		for t = l.Next(); t.IsName() || t.Char == ','; {
			t = l.Next()
		}
		t = l.Next()
	}
	if !l.Is(t, "as") {
		return false
	}
	for t = l.Next(); l.Is(t, "not", "materialized"); {
		t = l.Next()
	}
	if t.Char == '(' && s.cteCount < len(s.ctes) {
		s.ctes[s.cteCount] = cteName{name, int32(t.Start), uint8(s.depth), s.levels[s.depth].recursive}
		s.cteCount++
	}
	return t.Char == '('
}
