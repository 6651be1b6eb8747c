package catalog

import (
	"bytes"

	"fencepost/internal/sqltext"
)

// computedPlaceholder replaces a name or a value that dynamic SQL computes at run time. It has only characters of an identifier, so that it
// forms one word with the text next to it.
const computedPlaceholder = "_computed_by_the_server_"

// analyzeExecute analyses the EXECUTE at t. The dynamic SQL of a PL/pgSQL EXECUTE can be analysed if every part of it is a constant, or is
// quoted as an identifier or a value. So can a variable that is only ever assigned such texts (possibleVariableValues). Any other EXECUTE
// counts as RunsOpaqueCode.
func (r *sqlAnalyzer) analyzeExecute(t sqltext.Token) {
	if !r.isPLpgSQL {
		r.addOpaqueCode("a prepared statement")
		return
	}
	value, rest := r.evalStringAt(t.End)
	texts, isBounded := [][]byte{value.text}, value.certainty >= safelyQuoted
	if !isBounded {
		texts, isBounded = r.possibleVariableValues(r.lexerAfter(t))
	}
	if next := rest.Peek(); isBounded && (next.EndsStatement() || rest.Is(next, "into", "using", "loop")) {
		for _, text := range texts {
			r.analyzeNestedSQL(r.substituteUsingParams(text, rest), false, true)
		}
		return
	}
	r.addOpaqueCode("dynamic SQL")
	if !r.sawOpaqueDynamicSQL {
		r.sawOpaqueDynamicSQL = true
		r.analyzeStringFragments()
	}
}

// analyzeStringFragments analyses each string literal of a body that has unreadable dynamic SQL. Any of the strings may be a part of that
// SQL, and may reveal session state that no query of the server would find.
func (r *sqlAnalyzer) analyzeStringFragments() {
	body := sourceText{l: sqltext.NewLexer(r.l.Text())}
	l := body.l
	var last, beforeLast sqltext.Token
	var format sqltext.Token // the name token of the format() call whose format string is being read, if any
	for t := l.Next(); t.Class != sqltext.EndOfText; beforeLast, last, t = last, t, l.Next() {
		switch {
		case t.Char == '(' && l.Is(last, "format"):
			format = last
		case t.Class == sqltext.String && format.Class != sqltext.EndOfText:
			r.analyzeStringFragment(&body, t, format.Start, beforeLast == format)
		case t.Class == sqltext.String:
			r.analyzeStringFragment(&body, t, t.Start, true)
		case !isConcatOperator(&l, t):
			format = sqltext.Token{}
		}
	}
}

// analyzeStringFragment analyses the string literal t, which may be the beginning of a dynamic statement or any other part of it. The name
// of a setting often comes from outside the literal, so changes of settings are looked for in the whole surrounding expression, which
// begins at the offset start. isFirst says that the value of the expression begins with the literal.
func (r *sqlAnalyzer) analyzeStringFragment(body *sourceText, t sqltext.Token, start int, isFirst bool) {
	text := body.l.AppendUnquoted(nil, t)
	in := sqlAnalyzer{c: r.c, body: r.body, sourceText: sourceText{l: sqltext.NewLexer(text)}}
	first := in.l.Next()
	isSet := in.l.Is(first, "set")
	whole := text
	if isSet || bytes.Contains(sqltext.LowerInPlace(bytes.Clone(text)), []byte("set_config")) {
		if value, rest := body.evalStringAt(start); !body.isOverBudget() {
			whole = body.substituteUsingParams(value.text, rest)
		}
	}
	if isSet || in.l.Is(first, "listen", "unlisten") || in.l.Is(first, "load") && in.l.Peek().Class != sqltext.Word {
		statement := text
		if isFirst {
			statement = whole
		}
		// The rest of the name may follow in another string.
		statement = append(bytes.ReplaceAll(statement, []byte("%"), []byte(computedPlaceholder)), computedPlaceholder...)
		if isSet && !setsHiddenState(statement) {
			statement = nil // the SET of an UPDATE, or only the word SET
		}
		r.analyzeNestedSQL(statement, false, true)
	}
	in.scanUnparsedNames()
	in.scanUnparsedSettings(whole)
	r.Merge(in.SideEffects)
}

// setsHiddenState reports whether a text that begins with SET may change something that pg_settings does not show: the session
// authorization, the random seed or a custom setting.
func setsHiddenState(text []byte) bool {
	l := sqltext.NewLexer(text)
	l.Next()
	t := l.Next()
	return l.Is(t, "session", "seed") || l.Peek().Char == '.'
}

// possibleVariableValues returns all texts that an expression may have, if the expression is just a text or varchar variable of the
// outermost PL/pgSQL block. l must be positioned before the expression. isBounded says that the list is complete. For that, each further
// mention of the variable must be an EXECUTE, a part of a RAISE, or a plain assignment of a text whose computed parts are all safely
// quoted.
func (r *sourceText) possibleVariableValues(l sqltext.Lexer) (texts [][]byte, isBounded bool) {
	v, next := l.Next(), l.Next()
	if v.Class != sqltext.Word || !next.EndsStatement() && !l.Is(next, "into", "using", "loop") || r.isOverBudget() {
		return nil, false
	}
	wanted, _ := l.Hash(v)
	l = sqltext.NewLexer(r.l.Text())
	r.lookaheadBytes += len(l.Text())
	var last sqltext.Token
	declared, begun, raising := false, false, false
	for t := l.Next(); t.Class != sqltext.EndOfText; last, t = t, l.Next() {
		first := last.Char == ';' || l.Is(last, "declare", "begin", "then", "else", "loop")
		begun, raising = begun || l.Is(t, "begin"), raising && t.Char != ';' || first && l.Is(t, "raise") && l.Peek().Char != ':'
		if h, _ := l.Hash(t); !t.IsName() || h != wanted || raising || l.Is(last, "execute") {
			continue
		}
		if !first {
			return nil, false
		}
		t = l.Next()
		if !begun && l.Is(t, "text", "varchar") {
			declared, t = true, l.Next()
		}
		if t.Char == ':' {
			t = l.Next()
		}
		if t.Char == ';' && !begun {
			continue
		}
		value, rest := r.evalStringAt(t.End)
		if value.certainty < safelyQuoted || !rest.Next().EndsStatement() || t.Char != '=' && !l.Is(t, "default") {
			return nil, false
		}
		texts = append(texts, value.text)
	}
	return texts, declared
}

// scanUnparsed scans a text that cannot be tokenized reliably, so any word in it may be any name with any useKind. The text counts as
// RunsOpaqueCode anyway. The scan finds the effects that are not covered by inspecting and resetting the session afterwards.
func (r *sqlAnalyzer) scanUnparsed() {
	r.scanUnparsedNames()
	if !r.isClientSQL {
		r.scanUnparsedSettings(r.l.Text())
	}
}

// scanUnparsedNames is the part of scanUnparsed that treats each word as a name.
func (r *sqlAnalyzer) scanUnparsedNames() {
	text := r.l.Text()
	r.addNameUse(hashedName{hash: nonWordName}, allNameUses)
	if bytes.Contains(text, []byte(`&"`)) { // a name with Unicode escapes, U&"…"
		r.addNameUse(hashedName{hash: anyName}, allNameUses)
	}
	for at := 0; at < len(text); at++ {
		start := at
		for at < len(text) && (isWordByte(text[at]) || text[at] == '$' && at > start) {
			at++
		}
		if at == start {
			continue
		}
		l := sqltext.NewLexer(text[start:at])
		h, ascii := l.Hash(sqltext.Token{Class: sqltext.Word, End: at - start})
		as := allNameUses
		if beginsWithWord(text[at:]) { // ENABLE TRIGGER does not call a function named enable.
			as &^= useCall.asSet()
		}
		r.addNameUse(hashedName{h, !ascii}, as)
		if start > 0 && text[start-1] == '"' {
			r.addNameUse(hashedName{hash: sqltext.HashName(string(text[start:at]))}, allNameUses)
		}
		w := builtinWords.get(h)
		if w.isExternal() {
			r.addEffect(hasExternalEffect, "")
		}
		switch {
		case w == nil:
		case w.flags&(LeavesHiddenState|ReadsCurrval) != 0 && r.isClientSQL && !bytes.HasPrefix(bytes.TrimLeft(text[at:], "\" \t\r\n"), []byte("(")):
			r.addPossibleBuiltinCall(w)
		case w.flags&(LeavesHiddenState|ReadsCurrval) != 0 && r.body != nil:
			r.addEffect(w.flags, string(bytes.ToLower(text[start:at])))
		case w.flags&(LeavesHiddenState|ReadsCurrval) != 0:
			r.addEffect(w.flags, "")
		case w.flags&MayTakeSessionLock != 0:
			r.addEffect(MayTakeSessionLock, "")
		case w.keyword == "temp" || w.keyword == "temporary":
			r.addEffect(ChangesSessionObjects, "a temporary object")
		case (w.keyword == "create" || w.keyword == "alter") && (!r.isClientSQL || bytes.HasSuffix(bytes.TrimSpace(text[:start]), []byte(";"))):
			r.addNameUse(hashedName{hash: eventTriggersName}, useDDL.asSet())
			if r.body == nil {
				r.Flags |= RunsDDL
			}
		}
	}
}

// beginsWithWord reports whether a letter follows the spaces at the beginning of a text.
func beginsWithWord(text []byte) bool {
	text = bytes.TrimLeft(text, " ")
	return len(text) > 0 && text[0]|0x20 >= 'a' && text[0]|0x20 <= 'z'
}

const maxUnparsedCallBytes = 1024

// scanUnparsedSettings analyses each call of set_config in a text that cannot be tokenized reliably.
func (r *sqlAnalyzer) scanUnparsedSettings(text []byte) {
	const function = "set_config"
	lower := sqltext.LowerInPlace(bytes.Clone(text))
	for end := 0; ; {
		distance := bytes.Index(lower[end:], []byte(function))
		if distance < 0 {
			return
		}
		start := end + distance
		end = start + len(function)
		beginsWord := start == 0 || !isWordByte(text[start-1]) || bytes.HasSuffix(text[:start], []byte(computedPlaceholder))
		switch {
		case !beginsWord, end < len(text) && isWordByte(text[end]):
		case r.lookaheadBytes > 16*len(text):
			r.addSettingChange("", false)
		default:
			call := text[start:min(len(text), start+maxUnparsedCallBytes)]
			r.lookaheadBytes += len(call)
			r.scanUnparsedSetConfig(call)
		}
	}
}

// scanUnparsedSetConfig analyses one call of set_config for scanUnparsedSettings. text begins with the function's name.
func (r *sqlAnalyzer) scanUnparsedSetConfig(text []byte) {
	in := sqlAnalyzer{c: r.c, body: r.body, isDynamicSQL: true}
	in.l = sqltext.NewLexer(bytes.ReplaceAll(bytes.ReplaceAll(text, []byte(`\'`), []byte("'")), []byte("%"), []byte(computedPlaceholder)))
	in.l.Next()
	if in.l.Peek().Char == '(' {
		in.analyzeSetConfig(in.l.Next())
	}
	r.Merge(in.SideEffects)
}
