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
	value, rest := r.textAt(t.End)
	texts, isBounded := [][]byte{value.text}, value.certainty >= bounded
	if !isBounded {
		texts, isBounded = r.variable(r.behind(t))
	}
	if next := rest.Peek(); isBounded && (next.Ends() || rest.Is(next, "into", "using", "loop")) {
		for _, text := range texts {
			r.inner(r.withParameters(text, rest), false, true)
		}
		return
	}
	r.runsUnreadCode("dynamic SQL")
	if !r.unbounded {
		r.unbounded = true
		r.fragments()
	}
}

// fragments reads each string of a body. Any of them may be a part of dynamic SQL, and may show state that no query would find.
func (r *reader) fragments() {
	body := source{l: sqltext.Lex(r.l.Text())}
	l := body.l
	var last, beforeLast sqltext.Token
	var format sqltext.Token // the name of the call whose pattern is being read, if any
	for t := l.Next(); t.Class != sqltext.End; beforeLast, last, t = last, t, l.Next() {
		switch {
		case t.Sign == '(' && l.Is(last, "format"):
			format = last
		case t.Class == sqltext.String && format.Class != sqltext.End:
			r.fragment(&body, t, format.Start, beforeLast == format)
		case t.Class == sqltext.String:
			r.fragment(&body, t, t.Start, true)
		case !concatenates(&l, t):
			format = sqltext.Token{}
		}
	}
}

// fragment reads a string that may be the beginning of a statement, or any other part of one. The name of a setting often comes from
// outside the string, so settings are read in the whole expression, which begins at the offset start. isFirst says that the value of
// the expression begins with the string.
func (r *reader) fragment(body *source, t sqltext.Token, start int, isFirst bool) {
	text := body.l.AppendValue(nil, t)
	in := reader{c: r.c, code: r.code, source: source{l: sqltext.Lex(text)}}
	first := in.l.Next()
	isSet := in.l.Is(first, "set")
	whole := text
	if isSet || bytes.Contains(sqltext.Lower(bytes.Clone(text)), []byte("set_config")) {
		if value, rest := body.textAt(start); !body.isExhausted() {
			whole = body.withParameters(value.text, rest)
		}
	}
	if isSet || in.l.Is(first, "listen", "unlisten") || in.l.Is(first, "load") && in.l.Peek().Class != sqltext.Word {
		statement := text
		if isFirst {
			statement = whole
		}
		// The rest of the name may follow in another string.
		statement = append(bytes.ReplaceAll(statement, []byte("%"), []byte(wildcard)), wildcard...)
		if isSet && !setsSomething(statement) {
			statement = nil // of an UPDATE, or the word alone
		}
		r.inner(statement, false, true)
	}
	in.looseNames()
	in.looseSettings(whole)
	r.Add(in.Reach)
}

// setsSomething reports whether a text that begins with SET goes on with something that is more than pg_settings shows.
func setsSomething(text []byte) bool {
	l := sqltext.Lex(text)
	l.Next()
	t := l.Next()
	return l.Is(t, "session", "seed") || l.Peek().Sign == '.'
}

// variable returns the texts that an expression may have which is a variable of the outermost block. All its other uses must be plain
// assignments of bounded texts, or messages. l continues with the expression.
func (r *source) variable(l sqltext.Lexer) (texts [][]byte, isBounded bool) {
	v, next := l.Next(), l.Next()
	if v.Class != sqltext.Word || !next.Ends() && !l.Is(next, "into", "using", "loop") || r.isExhausted() {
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
		value, rest := r.textAt(t.End)
		if value.certainty < bounded || !rest.Next().Ends() || t.Sign != '=' && !l.Is(t, "default") {
			return nil, false
		}
		texts = append(texts, value.text)
	}
	return texts, declared
}

// loosely reads a text whose tokens are not known: any word in it may be any name, in any role. The text is Opaque anyway; this finds
// what a question and a reset do not cover.
func (r *reader) loosely() {
	r.looseNames()
	if !r.own {
		r.looseSettings(r.l.Text())
	}
}

// looseNames is the part of loosely that takes each word for a name.
func (r *reader) looseNames() {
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
		as := allRoles
		if beginsWithWord(text[at:]) { // ENABLE TRIGGER does not call a function named enable.
			as &^= call.set()
		}
		r.use(name{h, !ascii}, as)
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
		case (w.text == "create" || w.text == "alter") && (!r.own || bytes.HasSuffix(bytes.TrimSpace(text[:start]), []byte(";"))):
			r.use(name{hash: eventName}, define.set())
			if r.code == nil {
				r.Does |= Defines
			}
		}
	}
}

// beginsWithWord reports whether a letter follows the spaces at the beginning of a text.
func beginsWithWord(text []byte) bool {
	text = bytes.TrimLeft(text, " ")
	return len(text) > 0 && text[0]|0x20 >= 'a' && text[0]|0x20 <= 'z'
}

const maxLooseCall = 1024

// looseSettings reads each call of set_config in a text whose tokens are not known.
func (r *reader) looseSettings(text []byte) {
	const function = "set_config"
	lower := sqltext.Lower(bytes.Clone(text))
	for end := 0; ; {
		distance := bytes.Index(lower[end:], []byte(function))
		if distance < 0 {
			return
		}
		start := end + distance
		end = start + len(function)
		beginsWord := start == 0 || !inWord(text[start-1]) || bytes.HasSuffix(text[:start], []byte(wildcard))
		switch {
		case !beginsWord, end < len(text) && inWord(text[end]):
		case r.ahead > 16*len(text):
			r.changes("", false)
		default:
			call := text[start:min(len(text), start+maxLooseCall)]
			r.ahead += len(call)
			r.looseSetConfig(call)
		}
	}
}

// looseSetConfig reads a text that begins with set_config.
func (r *reader) looseSetConfig(text []byte) {
	in := reader{c: r.c, code: r.code, dynamic: true}
	in.l = sqltext.Lex(bytes.ReplaceAll(bytes.ReplaceAll(text, []byte(`\'`), []byte("'")), []byte("%"), []byte(wildcard)))
	if in.l.Next(); in.l.Peek().Sign == '(' {
		in.setConfig(in.l.Next())
	}
	r.Add(in.Reach)
}
