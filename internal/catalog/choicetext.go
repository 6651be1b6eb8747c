package catalog

import "fencepost/internal/sqltext"

// needs are what a function's body or a stored expression asks of the server that runs it. They do not depend on the rest of the catalog.
type needs struct {
	stays    Reason
	names    []need
	objects  []object
	settings []string // that it reads
}

type need struct {
	name    sqltext.Hash
	as      usage
	certain bool // the server fails unless something has the name
}

// scanner finds what a text of SQL or PL/pgSQL takes its names for. With needs it notes them there; else the text is a client's, and they
// are looked up at once. It has no grammar but that of FROM: where it cannot tell, a name counts as more than it is.
type scanner struct {
	choice *choice
	needs  *needs
	l      sqltext.Lexer
	pl     bool

	// takesAnyCommand has a client's text read even if it does not begin as a read.
	takesAnyCommand bool

	stays Reason
	shape sqltext.Hash
	// usesSequence is set even if stays has a higher reason than Sequence.
	usesSequence bool
	// customSettings are collected only if listsSettings is set.
	customSettings []string
	listsSettings  bool

	last, lead         sqltext.Token // the token before this one, and that before the present qualified name
	lastPart, leadPart part
	schema             sqltext.Hash // the name before the last dot
	item               bool         // an item of FROM begins here
	behindItem         bool         // the last token has ended one, or may have
	compares           bool         // IS DISTINCT
	updates            bool         // UPDATE and a name have passed
	age, xmin          bool
	scalars            bool   // x in x.f may be no row: a function is an item of FROM
	ifScalars          Reason // of such fields

	depth   int
	levels  [64]level
	queries [64]withQuery
	named   int // of queries
}

// level is what holds within a pair of parentheses or brackets.
type level struct {
	opener          part
	from            bool
	with, recursive bool
}

// withQuery is a name that WITH gives.
type withQuery struct {
	name    sqltext.Hash
	body    int32 // where it begins
	depth   uint8
	visible bool // within its own body the name is a relation's, unless it is recursive
}

func (s *scanner) note(r Reason) {
	s.stays = max(s.stays, r)
	s.usesSequence = s.usesSequence || r == Sequence
}

func (s *scanner) take() sqltext.Token {
	t := s.l.Any()
	for ; t.Class == sqltext.Comment; t = s.l.Any() {
		if s.needs == nil && sqltext.AsksForPrimary(s.l.Bytes(t)) {
			s.note(Asked)
		}
	}
	return t
}

func (s *scanner) run() {
	next := s.take()
	if s.needs == nil && !s.takesAnyCommand && !isRead(s.l, next) {
		s.stays = NotARead
		return
	}
	for next.Class != sqltext.End {
		t := next
		if next = s.take(); t.IsName() {
			s.name(t, next)
		} else if !s.sign(t, next) {
			s.note(Unreadable)
			return
		}
		// A client's strings are not part of its text's outline, so the caller has to look at those.
		if s.needs != nil && t.Class == sqltext.String && sqltext.MayNameTransactionTime(s.l.Bytes(t)) {
			s.note(TransactionTime)
		}
		s.last = t
	}
	if s.age && s.xmin { // counts the server's transactions
		s.note(Server)
	}
	if s.scalars {
		s.note(s.ifScalars)
	}
}

// isRead looks at the first word of a statement.
func isRead(l sqltext.Lexer, t sqltext.Token) bool {
	for t.Sign == '(' {
		t = l.Next()
	}
	return l.Is(t, "select", "with", "values", "table")
}

// sign takes a token that is no name. It reports false for parentheses that do not pair, or are too many.
func (s *scanner) sign(t, next sqltext.Token) bool {
	item := s.item
	switch t.Sign {
	case '.':
		if !s.last.IsName() {
			s.lead, s.leadPart, s.behindItem = s.last, noPart, false
		}
		return true
	case '(', '[':
		if s.depth++; s.depth == len(s.levels) {
			return false
		}
		s.levels[s.depth] = level{opener: s.lastPart, from: item}
	case ')', ']':
		if s.depth--; s.depth < 0 {
			return false
		}
		for i := range s.queries[:s.named] {
			q := &s.queries[i]
			q.visible = q.visible || int(q.depth) == s.depth && int(q.body) < t.Start
		}
		s.item, s.behindItem, s.lastPart = false, s.levels[s.depth].from && s.levels[s.depth+1].opener != partOperand, noPart
		return true
	case ',':
		item = s.levels[s.depth].from
	case ';':
		if s.needs == nil && !next.Ends() {
			s.note(Several)
		}
		item, s.depth, s.levels[0], s.named, s.updates = false, 0, level{}, 0, false
	default:
		if item = false; t.Class == sqltext.Operator && string(s.l.Bytes(t)) != "=>" {
			h, _ := s.l.Hash(t)
			s.need(h, asOperator, s.needs == nil)
		}
	}
	s.item, s.behindItem, s.lastPart = item, false, noPart
	return true
}

func (s *scanner) name(t, next sqltext.Token) {
	h, ascii := s.l.Hash(t)
	s.shape = (s.shape ^ h) * 0x9e3779b97f4a7c15
	qualified := s.last.Sign == '.'
	if !qualified {
		s.lead, s.leadPart = s.last, s.lastPart
	}
	s.lastPart = noPart
	selects := qualified && (s.lead.Sign == ')' || s.lead.Sign == ']' || s.lead.Class == sqltext.Parameter) && s.follows(s.lead)
	if next.Sign == '.' && !selects && !s.pl {
		s.schema = h
		return
	}
	w, p := words.get(h), noPart
	if w != nil && t.Class == sqltext.Word && !qualified && (s.leadPart != partAs || w.part == partNot) && next.Sign != '.' {
		p = w.part
	}
	n := name{h, !ascii}
	if !qualified {
		s.perhaps(name{hash: h}, asOperator) // impliedOperators
	}
	if p != noPart && s.keyword(p, t, next) {
		if s.lastPart, s.behindItem = p, false; next.Sign == '(' { // a function may be called join
			s.perhaps(n, asFunction)
		}
		return
	}
	if next.Sign == '.' && !selects { // a variable may have the type of a column
		s.perhaps(n, asType)
		s.schema = h
		return
	}
	item, alias := s.item, s.behindItem && (w == nil || !w.callable) || s.leadPart == partAs
	s.item, s.behindItem = false, false
	switch {
	case s.levels[s.depth].with && !qualified && s.withQuery(h, next):
	case next.Sign == '(' && (alias || s.lead.Class == sqltext.Cast):
		s.perhaps(n, asType)
	case next.Sign == '(':
		s.scalars = s.scalars || item
		s.call(n, w, t)
		if w != nil && t.Class == sqltext.Word && (w.part == partExtract || w.part == partCast) {
			s.lastPart = w.part
		} else if !qualified && s.l.Is(t, "operator") {
			s.lastPart = partOperand
		}
	case item:
		s.relation(h, qualified)
		s.behindItem = true
	default:
		s.mention(n, w, t, next, selects)
	}
}

// follows reports whether a dot stands right behind t.
func (s *scanner) follows(t sqltext.Token) bool {
	l := s.l
	l.Seek(t.End)
	return l.Next().Sign == '.'
}

// keyword takes a word that may be one, and reports whether it is.
func (s *scanner) keyword(p part, t, next sqltext.Token) bool {
	at := &s.levels[s.depth]
	switch p {
	case partSelect, partValues:
		if p == partValues && next.Sign != '(' || t.End-t.Start == len("perform") && (!s.pl || s.item || at.from) {
			return false
		}
		at.from, at.with, s.item = false, false, false
	case partTable:
		at.from, at.with, s.item = false, false, true
	case partWith:
		if s.item || !at.from && (s.pl || s.last.Class == sqltext.End || s.last.Sign == '(' || s.last.Sign == ';') {
			at.from, at.with, at.recursive, s.item = false, true, s.l.Is(next, "recursive"), false
		}
	case partRecursive:
		return s.leadPart == partWith
	case partFrom:
		if (s.leadPart != partDistinct || !s.compares) && at.opener != partExtract {
			at.from, at.with, s.item = true, false, true
		}
	case partJoin:
		at.from, s.item = true, true
	case partRows:
		return s.item && s.l.Is(next, "from")
	case partEnd, partGroup:
		at.from, s.item = at.from && p == partGroup && !s.l.Is(next, "by"), false // not by WITHIN GROUP
	case partFor:
		if s.l.Is(next, "update", "share") || s.l.Is(next, "no", "key") && s.l.Is(s.l.Peek(), "key", "share") {
			s.note(Locks)
		}
	case partDistinct:
		s.compares = s.leadPart == partIs || s.leadPart == partNot
	case partInto:
		if at.from = false; !s.pl || s.l.Is(s.last, "insert", "merge") {
			s.note(Writes)
		}
	case partFiller, partAs, partNot:
	case partIs, partOperand:
		return !s.item // a table may be called by
	default:
		s.command(p, next)
		return false
	}
	return true
}

// command takes a word that may be a column's name as well.
func (s *scanner) command(p part, next sqltext.Token) {
	switch {
	case p == partTime:
		s.note(TransactionTime)
	case p == partUpdate:
		s.updates = s.updates || next.IsName() && !s.l.Is(next, "from")
	case p == partSet && s.updates, p == partDelete && s.l.Is(next, "from") && s.last.Sign != ',' && s.leadPart != partSelect:
		s.note(Writes)
	case p == partExecute && s.pl:
		s.note(Unknown)
	}
}

// withQuery reports whether a name is that of a query of WITH, and notes it.
func (s *scanner) withQuery(name sqltext.Hash, t sqltext.Token) bool {
	if s.last.Sign != ',' && s.leadPart != partWith && s.leadPart != partRecursive {
		return false
	}
	l := s.l
	if t.Sign == '(' {
		for t = l.Next(); t.IsName() || t.Sign == ','; {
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
	if t.Sign == '(' && s.named < len(s.queries) {
		s.queries[s.named] = withQuery{name, int32(t.Start), uint8(s.depth), s.levels[s.depth].recursive}
		s.named++
	}
	return t.Sign == '('
}
