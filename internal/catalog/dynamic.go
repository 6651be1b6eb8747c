package catalog

import (
	"bytes"

	"fencepost/internal/sqltext"
)

// wildcard stands for a name or a value that dynamic SQL computes. It is made of letters, so that it joins what stands beside it.
const wildcard = "_computed_by_the_server_"

// execute reads an EXECUTE. In PL/pgSQL its text is bounded if all that is not a literal is quoted as a name or a value.
func (r *reader) execute(t sqltext.Token) {
	if !r.pl {
		r.runsUnreadCode("a prepared statement")
		return
	}
	parts, _ := r.split(t.End, concatenates, []string{"into", "using", "loop"})
	texts, bounded := r.variable(parts)
	if !bounded {
		var text []byte
		text, bounded = r.join(parts, 0)
		texts = [][]byte{text}
	}
	if bounded {
		for _, text := range texts {
			r.inner(text, false, true)
		}
		return
	}
	r.runsUnreadCode("dynamic SQL")
	if r.unbounded {
		return
	}
	// Any string of the body may be a part of the text, and what it shows may be more than a question finds.
	r.unbounded = true
	l := sqltext.Lex(r.l.Text())
	for t := l.Next(); t.Class != sqltext.End; t = l.Next() {
		if t.Class == sqltext.String {
			r.fragment(l.AppendValue(nil, t))
		}
	}
}

// fragment reads a string that may be the beginning of a statement, or any other part of one.
func (r *reader) fragment(text []byte) {
	in := reader{c: r.c, code: r.code, source: source{l: sqltext.Lex(text)}}
	first := in.l.Next()
	if in.l.Is(first, "set", "listen", "unlisten") || in.l.Is(first, "load") && in.l.Peek().Class != sqltext.Word {
		// The rest of the name may follow in another string.
		text = append(bytes.ReplaceAll(text, []byte("%"), []byte(wildcard)), wildcard...)
		if in.l.Is(first, "set") && !setsSomething(text) {
			text = nil // of an UPDATE, or the word alone
		}
		r.inner(text, false, true)
	}
	in.loosely()
	r.Add(in.Reach)
}

// setsSomething reports whether a text that begins with SET goes on with something that is more than pg_settings shows.
func setsSomething(text []byte) bool {
	l := sqltext.Lex(text)
	l.Next()
	t := l.Next()
	return l.Is(t, "session", "seed") || l.Peek().Sign == '.'
}

func concatenates(l *sqltext.Lexer, t sqltext.Token) bool {
	return t.Class == sqltext.Operator && string(l.Bytes(t)) == "||"
}

// variable returns the texts that an expression may have which is a variable of the outermost block. All its other uses must be plain
// assignments of bounded texts, or messages.
func (r *source) variable(parts []span) (texts [][]byte, bounded bool) {
	if len(parts) != 1 {
		return nil, false
	}
	l := r.within(parts[0])
	v := l.Next()
	if v.Class != sqltext.Word || l.Next().Class != sqltext.End {
		return nil, false
	}
	wanted, _ := l.Hash(v)
	l = sqltext.Lex(r.l.Text())
	r.ahead += len(l.Text())
	var last sqltext.Token
	declared, begun, raising := false, false, false
	for t := l.Next(); t.Class != sqltext.End; last, t = t, l.Next() {
		first := last.Sign == ';' || l.Is(last, "declare", "begin", "then", "else", "loop")
		begun, raising = begun || l.Is(t, "begin"), raising && t.Sign != ';' || first && l.Is(t, "raise") && l.Peek().Sign != ':'
		if h, _ := l.Hash(t); !t.IsName() || h != wanted || raising || l.Is(last, "execute") {
			continue
		}
		if !first {
			return nil, false
		}
		if t = l.Next(); !begun && l.Is(t, "text", "varchar") {
			declared, t = true, l.Next()
		}
		if t.Sign == ':' {
			t = l.Next()
		}
		if t.Sign == ';' && !begun {
			continue
		}
		value, _ := r.split(t.End, concatenates, nil)
		text, ok := r.join(value, 0)
		if !ok || t.Sign != '=' && !l.Is(t, "default") {
			return nil, false
		}
		texts = append(texts, text)
	}
	return texts, declared
}

// join is the text that some expressions make, with wildcards.
func (r *source) join(parts []span, depth int) (text []byte, bounded bool) {
	const maxDepth, maxText = 8, 1 << 20
	for _, part := range parts {
		piece, ok := r.piece(part, depth+1)
		if text = append(text, piece...); !ok || depth > maxDepth || len(text) > maxText {
			return nil, false
		}
	}
	return text, parts != nil
}

func (r *source) piece(s span, depth int) (text []byte, bounded bool) {
	l := r.within(s)
	first := l.Next()
	if first.Class == sqltext.String {
		return l.AppendValue(nil, first), endsAsText(&l)
	}
	if l.Is(first, "pg_catalog") && l.Next().Sign == '.' {
		first = l.Next()
	}
	open := l.Next()
	switch {
	case open.Class == sqltext.End:
		return []byte(wildcard), l.Is(first, "tg_table_name", "tg_table_schema", "tg_relname")
	case open.Class == sqltext.Cast && first.IsName():
		return []byte(wildcard), l.Is(l.Next(), "regclass", "regtype", "regnamespace", "int", "integer", "bigint") && endsAsText(&l)
	case first.Sign == '(':
		parts, end := r.split(s.start+first.End, concatenates, nil)
		if !r.closes(end, s) {
			return nil, false
		}
		return r.join(parts, depth)
	case open.Sign != '(':
		return nil, false
	}
	args, end := r.split(s.start+open.End, func(_ *sqltext.Lexer, t sqltext.Token) bool { return t.Sign == ',' }, nil)
	switch {
	case !r.closes(end, s):
	case l.Is(first, "quote_ident"):
		return []byte(wildcard), true
	case l.Is(first, "quote_literal", "quote_nullable"):
		return []byte("'" + wildcard + "'"), true
	case l.Is(first, "format"):
		return r.format(args, depth)
	}
	return nil, false
}

// endsAsText reports whether no more follows than a cast to text.
func endsAsText(l *sqltext.Lexer) bool {
	t := l.Next()
	return t.Class == sqltext.End || t.Class == sqltext.Cast && l.Is(l.Next(), "text") && l.Next().Class == sqltext.End
}

// closes reports whether t is a parenthesis that ends s.
func (r *source) closes(t sqltext.Token, s span) bool {
	if t.Sign != ')' || t.End > s.end {
		return false
	}
	l := r.within(span{t.End, s.end})
	return l.Next().Class == sqltext.End
}

// argument is the text of an argument of format.
func (r *source) argument(s span, depth int) ([]byte, bool) {
	parts, _ := r.split(s.start, concatenates, nil)
	for i, p := range parts { // the split has run on into the next arguments
		if p.end >= s.end {
			return r.join(append(parts[:i], span{p.start, s.end}), depth)
		}
	}
	return nil, false
}

// format is the text of a call of format (manual, "String Functions and Operators").
func (r *source) format(args []span, depth int) (text []byte, bounded bool) {
	pattern, bounded := r.argument(args[0], depth)
	for next := 1; bounded; next++ {
		before, rest, found := bytes.Cut(pattern, []byte("%"))
		if text = append(text, before...); !found {
			return text, true
		}
		if digits := len(rest) - len(bytes.TrimLeft(rest, "0123456789")); digits > 0 && digits < 4 && bytes.HasPrefix(rest[digits:], []byte("$")) {
			next, rest = int(number(rest[:digits])), rest[digits+1:]
		}
		switch {
		case bytes.HasPrefix(rest, []byte("%")):
			text, next = append(text, '%'), next-1
		case bytes.HasPrefix(rest, []byte("I")):
			text = append(text, wildcard...)
		case bytes.HasPrefix(rest, []byte("L")):
			text = append(text, "'"+wildcard+"'"...)
		case bytes.HasPrefix(rest, []byte("s")) && next > 0 && next < len(args):
			var piece []byte
			piece, bounded = r.argument(args[next], depth)
			text = append(text, piece...)
		default:
			return nil, false
		}
		pattern = rest[1:]
	}
	return nil, false
}

// loosely reads a text whose tokens are not known: any word in it may be any name, in any role. The text is Opaque anyway; this finds
// what a question and a reset do not cover.
func (r *reader) loosely() {
	text := r.l.Text()
	r.use(name{hash: oddName}, allRoles)
	if bytes.Contains(text, []byte(`&"`)) { // a name with escapes
		r.use(name{hash: anyName}, allRoles)
	}
	for at := 0; at < len(text); at++ {
		start := at
		for at < len(text) && (inWord(text[at]) || text[at] == '$' && at > start) {
			at++
		}
		if at == start {
			continue
		}
		l := sqltext.Lex(text[start:at])
		h, ascii := l.Hash(sqltext.Token{Class: sqltext.Word, End: at - start})
		r.use(name{h, !ascii}, allRoles)
		if start > 0 && text[start-1] == '"' {
			r.use(name{hash: sqltext.HashOf(string(text[start:at]))}, allRoles)
		}
		w := words.get(h)
		if w.isExternal() {
			r.does(external, "")
		}
		switch {
		case w == nil:
		case w.does&(Sticks|ReadsSequences) != 0 && r.own && !bytes.HasPrefix(bytes.TrimLeft(text[at:], "\" \t\r\n"), []byte("(")):
			r.possibleCall(w)
		case w.does&(Sticks|ReadsSequences) != 0 && r.code != nil:
			r.does(w.does, string(bytes.ToLower(text[start:at])))
		case w.does&(Sticks|ReadsSequences) != 0:
			r.does(w.does, "")
		case w.does&TakesLocks != 0:
			r.does(TakesLocks, "")
		case w.text == "temp" || w.text == "temporary":
			r.does(Keeps, "a temporary object")
		case w.text == "set_config" && !r.own && r.ahead > 16*len(text):
			r.changes("", false)
		case w.text == "set_config" && !r.own:
			call := text[start:min(len(text), start+maxLooseCall)]
			r.ahead += len(call)
			r.looseSetConfig(call)
		case (w.text == "create" || w.text == "alter") && (!r.own || bytes.HasSuffix(bytes.TrimSpace(text[:start]), []byte(";"))):
			r.use(name{hash: eventName}, define.set())
			if r.code == nil {
				r.Does |= Defines
			}
		}
	}
}

const maxLooseCall = 1024

// looseSetConfig reads a text that begins with set_config.
func (r *reader) looseSetConfig(text []byte) {
	in := reader{c: r.c, code: r.code, dynamic: true}
	in.l = sqltext.Lex(bytes.ReplaceAll(bytes.ReplaceAll(text, []byte(`\'`), []byte("'")), []byte("%"), []byte(wildcard)))
	if in.l.Next(); in.l.Peek().Sign == '(' {
		in.setConfig(in.l.Next())
	}
	r.Add(in.Reach)
}
