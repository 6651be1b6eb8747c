package catalog

import (
	"bytes"
	"slices"

	"fencepost/internal/sqltext"
)

// code is what a function's body or a stored expression does and uses. It does not depend on the rest of the catalog, so it lasts from
// one look to the next.
type code struct {
	does     Effects
	converts bool // it has a type or function that may depend on settings; an extension is believed if it says that it does not
	why      []string
	settings []string // that it sets for the session
	resets   *Resets
	guesses  []string // what may be names of settings
	uses     []use
	calls    []string // names that are not built in: Opaque unless the catalog has them
	refs     []ref
}

type use struct {
	name sqltext.Hash
	as   roles
}

func (c *code) note(does Effects, why string) {
	const most = 4
	if does&(Defines|AltersTable) != 0 {
		does = does&^(Defines|AltersTable) | MayDefine
	}
	if does&costly != 0 && len(c.why) < most && !slices.Contains(c.why, why) {
		c.why = append(c.why, why)
	}
	c.does |= does
}

// reader goes through a text of SQL or PL/pgSQL once. With a code it notes there what it finds; else it looks names up in c at once.
type reader struct {
	Reach
	c    *Catalog
	code *code

	source
	own     bool // the client's text itself
	pl      bool // PL/pgSQL
	dynamic bool // the text has wildcards
	nesting int  // of texts in texts

	last, lead sqltext.Token // the token before this one, and that before the present qualified name
	begun      bool          // PL/pgSQL's first BEGIN has passed
	declaring  bool          // between its DECLARE and BEGIN
	defined    bool          // an earlier statement was DDL
	unbounded  bool          // dynamic SQL that cannot be read has passed
	cursors    []sqltext.Hash
	// namesTimeZone is set once a body has had AT TIME ZONE.
	namesTimeZone bool
	statement
}

// source is a text, with the means to look ahead in it.
type source struct {
	l     sqltext.Lexer
	ahead int // bytes that were looked at so
	built int // bytes of dynamic SQL that were built from it
	// constants is nil until an expression names a variable.
	constants map[sqltext.Hash]declaredConstant
}

// statement is what is forgotten at a semicolon.
type statement struct {
	kind     kind
	started  bool // its first word has passed
	first    int  // where that begins
	label    bool // within << >>
	operand  bool // an expression may follow a closing parenthesis: DISTINCT ON (…), OPERATOR(…)
	depth    int  // of parentheses
	cases    int  // CASE expressions that are open outside of them
	selects  uint64
	froms    uint64  // by depth: a SELECT has passed, and its FROM
	compares int     // where the FROM of the last IS DISTINCT FROM is
	expected roles   // of the next name
	targets  [4]name // the first names that were expected
	writes   int     // how many there were

	treats   bool // TREAT has passed, which calls the function that is named like its type
	constant constantState
	queries  []visibleQuery // only in a body
}

type kind uint8

const (
	plain     kind = iota
	defining       // DDL that may run expressions of what it names
	inert          // its names run nothing
	explained      // another statement follows
	copying
	truncating
)

// name is one in a text.
type name struct {
	hash    sqltext.Hash
	foreign bool
}

func (r *reader) run() {
	for next := r.l.Next(); next.Class != sqltext.End; {
		t := next
		next = r.l.Next()
		switch {
		case t.IsName():
			r.name(t, next)
		case t.Sign == ';':
			r.endStatement()
		case t.Sign == '(':
			r.depth++
			r.start()
		case t.Sign == ')':
			r.selects, r.froms, r.depth = r.selects&^r.level(), r.froms&^r.level(), r.depth-1
		case t.Sign == ',' && r.kind == truncating:
			r.expected = truncate.set()
		case t.Class == sqltext.Operator:
			r.operator(t)
		}
		if r.code != nil && r.kind != inert {
			r.followPurity(t, next)
		}
		if r.constant != noConstant || t.Sign == '(' {
			r.followConstant(t)
		}
		r.last = t
	}
	r.finishPurity()
	if r.l.Unsure {
		r.does(Opaque, "SQL whose parsing depends on settings")
		r.loosely()
	}
	r.endStatement()
}

// endStatement is called after each statement. An ALTER TABLE that adds no code itself can run code that does, such as an event trigger.
func (r *reader) endStatement() {
	if r.Does&AltersTable != 0 && r.Does&(MayDefine|Opaque) != 0 {
		r.Does |= Defines
	}
	r.defined = r.defined || r.Does&Defines != 0
	r.statement = statement{}
}

func (r *reader) level() uint64 { return 1 << (r.depth & 63) }

// start notes that a statement has begun, and reports whether it had not.
func (r *reader) start() bool {
	first := !r.started
	if r.started = true; first && r.defined {
		r.Does |= Opaque // it may run what the text has just made
	}
	return first
}

func (r *reader) operator(t sqltext.Token) {
	switch written := r.l.Bytes(t); {
	case r.pl && !r.started && string(written) == "<<":
		r.started, r.label = true, true
	case r.label:
		r.started, r.label = false, false
	case r.kind != inert && (r.code != nil || r.c != nil && r.c.used&read.set() != 0):
		h, _ := r.l.Hash(t)
		r.use(name{hash: h}, read.set())
	}
}

func (r *reader) name(t, next sqltext.Token) {
	h, ascii := r.l.Hash(t)
	n, w, qualified := name{h, !ascii}, words.get(h), r.last.Sign == '.'
	if r.dynamic && bytes.Contains(r.l.Bytes(t), []byte(wildcard)) {
		n = name{hash: anyName}
	}
	if !qualified {
		r.lead = r.last
	}
	if w.isExternal() { // It counts wherever it stands, because a view that this transaction creates is in no catalog.
		r.does(external, "")
	}
	text, expected := "", r.expected
	if w != nil && t.Class == sqltext.Word && !qualified {
		text = w.text
	}
	if r.start() {
		r.first = t.Start
		r.head(text, n, t, next)
	}
	if r.kind == inert || expected != 0 && r.filler(t, next) {
		return
	}
	if expected != 0 && next.Sign != '.' {
		r.targets[min(r.writes, len(r.targets)-1)], r.writes, r.expected = n, r.writes+1, 0
		r.use(n, expected)
		if n.hash == anyName || next.Sign == '(' && r.l.Is(r.lead, "into", "copy") {
			return
		}
	}
	if text != "" {
		r.keyword(text, t, next)
	}
	r.mention(n, w, t, next)
}

// filler reports whether a word stands between a command and its table.
func (r *reader) filler(t, next sqltext.Token) bool {
	return r.last.Sign != '.' && (r.l.Is(t, "into", "from", "only", "table", "binary", "concurrently") ||
		r.expected == refresh.set() && r.l.Is(t, "materialized", "view") && next.IsName() && !r.l.Is(next, "with"))
}

// mention notes a name that is not a statement's target.
func (r *reader) mention(n name, w *word, t, next sqltext.Token) {
	as := read.set()
	if r.kind == defining {
		as |= maintain.set() | defaults.set()
	}
	switch {
	case n.hash == anyName && next.Sign == '.':
		return // a schema, or a table that is named elsewhere
	case next.Sign == '(' && n.hash == anyName:
		if !r.alias(next) {
			r.runsUnreadCode("a function with a computed name")
		}
	case next.Sign == '(':
		if r.c.mayBeHarsh() && r.l.MayNameColumns(r.lead, r.operand) {
			r.mayCall(n, call)
		} else {
			as |= call.set()
		}
		r.call(n, w, t, next)
	default:
		r.withoutParenthesis(n, w)
		if r.code != nil && r.isTable(n, t, next) {
			r.code.does |= depends
		}
	}
	r.use(n, as)
}

// call notes a name before a parenthesis, as far as it is not the catalog's.
func (r *reader) call(n name, w *word, t, open sqltext.Token) {
	switch {
	case r.last.Sign == '.' && r.temporary() && !r.alias(open):
		r.runsUnreadCode("a temporary function")
	case w != nil && w.callable:
		if w.does != 0 {
			r.builtin(w, t, open)
		}
	case r.code == nil && r.c.callable(n), r.alias(open), slices.Contains(r.cursors, n.hash):
	case r.code == nil:
		r.Does |= unknown
	case n.foreign:
		r.code.calls = append(r.code.calls, "\x00foreign")
	default:
		r.code.calls = append(r.code.calls, r.l.Identifier(t))
	}
}

// temporary reports whether the present qualified name begins with the schema of temporary objects.
func (r *reader) temporary() bool {
	l := r.behind(r.lead)
	return isTemporary(&l, l.Next())
}

func isTemporary(l *sqltext.Lexer, t sqltext.Token) bool {
	var b sqltext.NameBuffer
	return bytes.HasPrefix(l.Name(&b, t), []byte("pg_temp"))
}

func (c *Catalog) callable(n name) bool {
	if c == nil {
		return false
	}
	if c.trustsEveryCall {
		return true
	}
	if n.foreign {
		n.hash = foreignName
	}
	e := c.names.get(n.hash)
	return e != nil && e.callable
}

// alias reports whether the name before a parenthesis is certainly not called.
func (r *reader) alias(open sqltext.Token) bool {
	if r.kind == defining && r.selects == 0 || r.lead.Class == sqltext.Cast || r.lead.Sign == ')' && !r.operand ||
		r.l.Is(r.lead, "as", "into", "with", "recursive", "ordinality", "prepare") {
		return true
	}
	// WITH …, name (columns) AS (statement)
	l := r.behind(open)
	t := l.Next()
	for t.IsName() || t.Sign == ',' {
		t = l.Next()
	}
	if r.lead.Sign != ',' || t.Sign != ')' || !l.Is(l.Next(), "as") {
		return false
	}
	for t = l.Next(); l.Is(t, "not", "materialized"); {
		t = l.Next()
	}
	first := l.Next()
	return t.Sign == '(' && (first.Sign == '(' || l.Is(first, "select", "values", "with", "table", "insert", "update", "delete", "merge"))
}

// behind is a lexer that goes on behind t.
func (r *source) behind(t sqltext.Token) sqltext.Lexer {
	l := r.l
	l.Seek(t.End)
	return l
}

// use notes a name in some roles.
func (r *reader) use(n name, as roles) {
	if n.foreign {
		r.use(name{hash: foreignName}, as) // and its hash as well: what is beyond ASCII may be cut off
	}
	if r.code != nil {
		r.code.uses = append(r.code.uses, use{n.hash, as})
		return
	}
	if r.c == None && as&insert.set() != 0 { // Any table may have a serial column.
		r.Does |= Draws
	}
	if r.c == nil || r.c.used&as == 0 {
		return
	}
	if e := r.c.names.get(n.hash); e != nil {
		for role := range (e.reaches & as).each {
			found := r.c.reaches[e.at[role]]
			if found.Does&Draws != 0 {
				found.Sequence = uint32(n.hash) | 1
			}
			if n.hash == anyName { // A guess is not worth a warning.
				found.Resets = nil
			}
			r.Add(found)
		}
	}
}

// again notes the statement's targets in another role. Which of them is meant takes a parser to tell.
func (r *reader) again(as role) {
	if r.writes > len(r.targets) {
		r.use(name{hash: anyName}, as.set())
	}
	for _, n := range r.targets[:min(r.writes, len(r.targets))] {
		r.use(n, as.set())
	}
}

// does notes what the text itself does.
func (r *reader) does(e Effects, why string) {
	switch {
	case r.code != nil:
		r.code.note(e, why)
	case r.own:
		r.Does |= e &^ shown
	default:
		r.Does |= e
	}
}

// maxNesting bounds texts in texts: a DO with an EXECUTE of a DO.
const maxNesting = 4

// inner reads a text that this one runs.
func (r *reader) inner(text []byte, pl, dynamic bool) {
	if r.nesting >= maxNesting {
		r.runsUnreadCode("deeply nested dynamic SQL")
		return
	}
	in := reader{c: r.c, code: r.code, source: source{l: sqltext.Lex(text)}, pl: pl, dynamic: dynamic || r.dynamic, nesting: r.nesting + 1}
	in.run()
	r.Add(in.Reach)
}
