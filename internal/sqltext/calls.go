package sqltext

import (
	_ "embed" // the names of built-in functions
	"strings"
)

//go:embed builtins.txt
var builtinNames string

// Built-in functions that leave nothing in the session, and words of SQL's that may stand before a parenthesis. A function of
// a user's with one of these names is called only where its arguments fit better.
var (
	callable = keywords(builtinNames + ` and or not in exists any all some values select from where on using as when then else case between like ilike
		similar by having limit offset returning set over partition filter within group distinct array row coalesce nullif greatest least cast
		extract substring position overlay trim grouping sets rollup cube lateral join union except intersect with materialized is key
		conflict check references unique interval time timestamp varchar char character varying bit numeric decimal dec float precision
		xmlelement xmlforest xmlconcat xmlattributes xmlparse xmlpi xmlroot xmlserialize xmlexists normalize treat explain analyze
		vacuum to default constraint rows range groups tablesample bernoulli system exclude return repeatable called
		only include stdin stdout exists nothing escape ordinality columns passing do update insert delete operator`)
	// special are built-in functions that do leave something, or may.
	special = map[string]Does{
		"setseed": Sticks, "pg_backup_start": Sticks | Lasts, "pg_start_backup": Sticks | Lasts,
		"pg_replication_origin_session_setup": Sticks | Lasts,
		"pg_advisory_lock":                    Keeps | Leaves, "pg_advisory_lock_shared": Keeps | Leaves,
		"pg_try_advisory_lock": Keeps | Leaves, "pg_try_advisory_lock_shared": Keeps | Leaves,
		"pg_advisory_unlock": Frees, "pg_advisory_unlock_shared": Frees, "pg_advisory_unlock_all": Frees,
		"currval": Sequences, "lastval": Sequences,
	}
)

func keywords(names string) map[string]struct{} {
	m := map[string]struct{}{}
	for _, name := range strings.Fields(names) {
		m[name] = struct{}{}
	}
	return m
}

// known reports whether a word, whatever its case, is one of names.
func known(word []byte, names map[string]struct{}) bool {
	var b NameBuffer
	_, ok := names[string(Lower(b[:copy(b[:], word)]))]
	return ok
}

func (l *Lexer) among(t Token, words map[string]struct{}) bool {
	return t.Class == Word && known(l.Bytes(t), words)
}

// settingsView is the view on which an UPDATE is a SET.
const settingsView = "pg_settings"

// calls looks for functions, and for the few words that make a harmless statement one that leaves something, up to the end of
// the statement that begins with head. last is the token before the next. Names before a parenthesis that are no functions (aliases
// with columns) are told by what is around them; where that is not certain, they count as functions.
func (r *reader) calls(head, last Token) {
	var schema, lead, beforeLast Token // lead is in front of the present name, which may be qualified
	followsOperand, updating := false, r.Is(head, "update")
	for t := r.next(); !t.Ends(); beforeLast, last, t = last, t, r.next() {
		if t.Sign == '(' && last.IsName() {
			r.call(lead, schema, last, followsOperand)
			followsOperand = followsOperand || r.Is(last, "operator")
		}
		if !t.IsName() {
			continue
		}
		if schema = beforeLast; last.Sign != '.' {
			schema, lead = Token{}, last
		}
		if updating && r.Spells(t, settingsView) {
			r.Does |= Hidden | Reinterprets
		}
		if t.End-t.Start > len("execute") || t.Class != Word || last.Sign == '.' {
			continue
		}
		switch word := r.Bytes(t); word[0] | 0x20 {
		case 'i':
			if is(word, "into") && r.Is(last, "insert", "merge") {
				r.traits |= WritesRows
			} else if is(word, "into") {
				r.Does |= Keeps | Reinterprets
				r.traits |= Defines
			}
		case 'u', 's':
			updating = is(word, "update") || updating && !is(word, "set")
			if is(word, "update") && r.Is(head, "with") && !r.Is(last, "for", "key") {
				r.traits |= WritesRows
			}
		case 'd':
			if is(word, "delete") && r.Is(head, "with") {
				r.traits |= WritesRows
			}
		case 'h':
			if is(word, "hold") && r.Is(last, "with") && r.Is(head, "declare") {
				r.Does |= Keeps | Leaves
			}
		case 'c', 'e':
			mayWrapExecute := r.Is(head, "explain") || r.Is(head, "create") && r.Is(last, "as")
			if r.Is(head, "explain") && is(word, "create") {
				r.Does |= Keeps | Hidden | Reinterprets
				r.traits |= Defines
			} else if mayWrapExecute && is(word, "execute") {
				r.execute()
			}
		case 'o':
			followsOperand = followsOperand || is(word, "on") && r.Is(last, "distinct")
		}
	}
}

// call notes a name with a parenthesis after it. schema is End if it has none. lead and followsOperand are as for MayNameColumns.
func (r *reader) call(lead, schema, name Token, followsOperand bool) {
	if schema.Class == End || r.Spells(schema, "pg_catalog") {
		if r.among(name, callable) || r.specialCall(lead, name, followsOperand) || r.namesQuery() {
			return
		}
	}
	isAlias := lead.Sign == ')' && !followsOperand
	if isAlias || lead.Class == Cast || r.Is(lead, "into", "copy", "as", "with", "recursive", "table", "references") {
		return
	}
	r.Does |= Calls
	if !r.MayNameColumns(lead, followsOperand) { // The source of a function in this list can pin the client.
		r.noteFunction(name)
	}
}

// specialCall notes the name of a built-in function that touches a session, and reports whether it is one. Such a name counts wherever
// it stands. Where it may be an alias, it only has the session checked, and package catalog adds what else the next client needs.
func (r *reader) specialCall(lead, name Token, followsOperand bool) bool {
	var b NameBuffer
	function := r.Name(&b, name)
	does, isSetConfig := special[string(function)], string(function) == "set_config"
	switch {
	case string(function) == cancelBackend, string(function) == terminateBackend:
		r.Signals = true
	case does == 0 && !isSetConfig:
		return false
	case r.MayNameColumns(lead, followsOperand):
		r.Does |= Hidden | Keeps
	case isSetConfig:
		r.setConfig()
	default:
		r.Does |= does
	}
	return true
}

// namesQuery looks ahead, from behind a parenthesis, for the rest of WITH's name(columns) AS (query). A function in FROM can be followed
// by AS (column type), so it takes words that cannot be such.
func (l Lexer) namesQuery() bool {
	for t := (Token{Sign: ','}); t.Sign != ')'; t = l.Next() {
		if t.Sign != ',' || !l.Next().IsName() {
			return false
		}
	}
	if !l.Is(l.Next(), "as") {
		return false
	}
	t := l.Next()
	for l.Is(t, "not", "materialized") {
		t = l.Next()
	}
	if t.Sign != '(' {
		return false
	}
	for t.Sign == '(' {
		t = l.Next()
	}
	next := l.Next()
	if l.Is(t, "update") {
		for next.IsName() || next.Sign == '.' {
			if t, next = next, l.Next(); t.IsName() && l.Is(next, "set") {
				return true
			}
		}
	}
	return l.Is(t, "select", "with", "table") || l.Is(t, "values") && next.Sign == '(' || l.Is(t, "insert", "merge", "delete") && l.Is(next, "into", "from")
}

// MayAskForSequenceValue reports whether a SELECT or CALL has a string with a call of currval() or lastval() in the usual spelling.
// The strings of other statements are as a rule mere data. Outside of a string, the same spelling can be an alias with its columns.
func MayAskForSequenceValue(text []byte) bool {
	l := Lex(text)
	if !contains(text, "val(") || !l.Is(l.Next(), "select", "call") {
		return false
	}
	for t := l.Next(); t.Class != End; t = l.Next() {
		if t.Class == String && spellsSequenceCall(l.Bytes(t)) {
			return true
		}
	}
	return l.Unsure && spellsSequenceCall(text)
}

func spellsSequenceCall(text []byte) bool {
	const nameLength = len("currval")
	for at := nameLength; at < len(text); at++ {
		if name := text[at-nameLength : at]; text[at] == '(' && (is(name, "currval") || is(name, "lastval")) {
			return true
		}
	}
	return false
}
