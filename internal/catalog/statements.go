package catalog

import (
	"fencepost/internal/sqltext"
)

// head reads the first word of a statement. text is the word if the reader has a case for it.
func (r *reader) head(text string, n name, t, next sqltext.Token) {
	switch {
	case r.declaring:
		if r.l.Is(next, "cursor", "scroll", "no") {
			r.cursors = append(r.cursors, n.hash)
		}
		return
	case r.pl && (next.Sign == ':' || next.Sign == '=' || next.Sign == '[' || next.Sign == '.'):
		return // a variable gets a value
	case n.hash == anyName:
		r.runsUnreadCode("a command that is built at run time")
	case r.pl && r.l.Is(t, "commit"):
		r.does(commits, "")
	case r.own && r.l.Is(t, "call", "do"):
		r.does(runsProcedure, "")
	}
	switch text {
	case "set", "reset":
		r.set(t)
	case "show":
		r.does(depends, "")
	case "listen":
		r.does(Keeps, "LISTEN")
	case "unlisten":
		r.does(Unlistens|Keeps, "UNLISTEN")
	case "prepare", "deallocate":
		r.does(Keeps|Prepares, "PREPARE or DEALLOCATE")
	case "discard", "close":
		if text == "discard" || !r.pl {
			r.does(Keeps, "DISCARD or CLOSE")
		}
	case "load":
		if r.own { // The lease knows whether its server has preloaded the library.
			r.does(external, "")
		} else {
			r.does(Sticks|external, "LOAD")
		}
	case "declare":
		r.declaring, r.started = r.pl, !r.pl
	case "execute":
		r.execute(t)
	case "do":
		r.block(t)
	case "explain":
		r.kind = explained
	case "copy":
		if !r.copiesWithClient(t) {
			r.does(external, "")
		}
		if next.Sign != '(' {
			r.kind, r.expected = copying, read.set()
		}
	case "truncate":
		r.kind, r.expected = truncating, truncate.set()
	default:
		r.utility(text, t, next)
	}
}

// utility reads the first word of DDL and its like.
func (r *reader) utility(text string, t, next sqltext.Token) {
	switch text {
	case "create":
		r.create(t)
	case "alter", "import":
		if r.kind = defining; r.l.Is(next, "function", "procedure", "routine", "policy", "role", "user", "database", "system") {
			r.kind = inert
		}
		r.does(effectsOfAlter(r.behind(t)), "DDL")
		if r.l.Is(next, "extension") {
			r.runsUnreadCode("an extension's script")
		}
	case "drop":
		// A relation that is gone reaches nothing, and temporary objects are dropped too often to have a look each time.
		r.kind = inert
		r.does(Keeps, "DROP")
		isRelation := r.l.Is(next, "table", "index", "view", "sequence", "materialized", "statistics")
		if !isRelation && !namesTemporary(r.behind(next)) {
			r.does(Defines, "DDL")
		}
	case "grant", "revoke", "comment", "security", "reassign":
		r.kind = inert
	case "refresh":
		r.expected = refresh.set()
	case "vacuum", "analyze", "analyse", "cluster", "repack", "reindex":
		r.kind = inert
		if r.use(name{hash: anyName}, maintain.set()); text != "reindex" {
			return
		}
	default:
		return
	}
	r.use(name{hash: eventName}, define.set())
}

// create reads ahead what is created.
func (r *reader) create(t sqltext.Token) {
	l, temporary := r.behind(t), false
	for t = l.Next(); l.Is(t, "or", "replace", "global", "local", "temp", "temporary", "unlogged", "unique", "recursive"); t = l.Next() {
		temporary = temporary || l.Is(t, "temp", "temporary")
	}
	r.kind = defining
	if l.Is(t, "index") && isPlainIndex(l) {
		return
	}
	temporary = temporary || namesTemporary(l)
	if temporary {
		r.does(Keeps, "a temporary object")
	} else {
		r.does(Keeps|Defines, "DDL") // search_path may make it temporary
	}
	if l.Is(t, "function", "procedure", "foreign") { // The transaction may use it, and after a rollback no catalog shows what it was.
		r.does(external, "")
	}
	switch {
	case l.Is(t, "extension"):
		r.runsUnreadCode("an extension's script")
	case temporary && l.Is(t, "function", "procedure"): // no look will see it: its maker answers for it from now on
		parts, _ := r.split(t.End, func(*sqltext.Lexer, sqltext.Token) bool { return false })
		if parts == nil {
			r.does(Sticks, "SQL that takes too long to analyze")
			return
		}
		l = r.within(parts[0])
		for t = l.Next(); t.Class != sqltext.End; t = l.Next() {
			if t.Class == sqltext.String {
				r.inner(l.AppendValue(nil, t), true, false)
			}
		}
	case !temporary && l.Is(t, "function", "procedure", "view", "policy", "rule", "aggregate", "operator", "cast", "role", "user", "database"):
		r.kind = inert
	}
}

// namesTemporary reads what follows the kind of object in a CREATE or DROP, and reports whether its name has the temporary schema.
func namesTemporary(l sqltext.Lexer) bool {
	first := l.Next()
	for l.Is(first, "if", "not", "exists") {
		first = l.Next()
	}
	return isTemporary(&l, first) && l.Next().Sign == '.'
}

// keyword reads a word wherever it stands.
func (r *reader) keyword(text string, t, next sqltext.Token) {
	if r.pl {
		r.procedural(text, t)
	}
	switch text {
	case "insert":
		if r.l.Is(next, "into") {
			r.expected = insert.set()
		}
	case "merge":
		if r.l.Is(next, "into") {
			r.expected = insert.set() | update.set() | remove.set()
		}
	case "delete":
		if r.l.Is(next, "from") {
			r.expected = remove.set()
		}
	case "update":
		if r.l.Is(r.last, "do") {
			r.again(update)
		} else if next.IsName() && !r.l.Is(next, "from", "into") {
			r.expected = update.set()
		}
	case "default":
		r.again(defaults)
	case "select", "perform", "values":
		r.selects |= r.level()
	case "from":
		if r.kind == copying && r.depth == 0 {
			r.again(insert)
		}
		if !r.l.Is(r.last, "distinct") {
			r.froms |= r.selects & r.level()
		} else {
			r.compares = t.Start
		}
	case "distinct":
		r.operand = r.operand || r.l.Is(next, "on")
	case "operator":
		r.operand = r.operand || next.Sign == '('
	case "table", "current_user":
		r.does(depends, "")
	case "where", "group", "having", "order", "limit", "union", "intersect", "except":
		if !r.l.Is(r.last, "within") {
			r.froms &^= r.level()
		}
	case "treat":
		r.treats = r.treats || next.Sign == '('
	case "hold":
		if r.l.Is(r.last, "with") {
			r.does(Keeps, "a cursor WITH HOLD")
		}
	case "into":
		r.selectInto(next)
	case "create", "refresh", "execute":
		if r.kind == explained || text == "execute" && r.l.Is(r.last, "as") && r.kind == defining {
			r.kind = plain
			r.nested(text, t, next)
		}
	}
}

// nested reads a statement that is part of another.
func (r *reader) nested(text string, t, next sqltext.Token) {
	if text == "execute" {
		r.runsUnreadCode("a prepared statement")
	} else {
		r.utility(text, t, next)
	}
}

// selectInto makes a table, except in PL/pgSQL.
func (r *reader) selectInto(next sqltext.Token) {
	if r.pl {
		return
	}
	if r.l.Is(next, "temp", "temporary", "local", "global") || isTemporary(&r.l, next) {
		r.does(Keeps, "a temporary object")
	} else {
		r.does(Keeps|Defines, "DDL")
	}
	r.use(name{hash: eventName}, define.set())
}

// procedural finds where PL/pgSQL's statements begin without a semicolon, and its dynamic SQL.
func (r *reader) procedural(text string, t sqltext.Token) {
	if r.depth != 0 || r.l.Is(r.last, "as") {
		return
	}
	switch text {
	case "declare":
		if !r.begun { // behind #options
			r.declaring, r.started = true, false
		}
	case "begin":
		r.begun, r.declaring, r.started = true, false, false
	case "case":
		if r.first != t.Start {
			r.cases++
		}
	case "end":
		r.cases = max(r.cases-1, 0)
	case "then", "else", "loop":
		if r.cases == 0 && !r.declaring {
			r.started, r.froms, r.selects = false, 0, 0
			r.queries = nil
		}
	case "execute":
		if r.l.Is(r.last, "query", "in", "for") {
			r.execute(t)
		}
	}
}

// block reads a DO.
func (r *reader) block(t sqltext.Token) {
	l, language := r.behind(t), "plpgsql"
	var body []byte
	for range 2 {
		if t = l.Next(); t.Class == sqltext.String {
			body = l.AppendValue(nil, t)
		} else if !l.Is(t, "language") {
			break
		} else if t = l.Next(); t.IsName() {
			language = l.Identifier(t)
		} else {
			language = string(l.AppendValue(nil, t))
		}
	}
	switch {
	case body == nil:
	case language == "plpgsql":
		r.inner(body, true, false)
	default:
		in := reader{c: r.c, code: r.code, source: source{l: sqltext.Lex(body)}}
		in.foreignLanguage(language)
		r.Add(in.Reach)
	}
	if r.own && r.Does&Opaque != 0 {
		r.Does |= Defines // as in migrations
	}
}
