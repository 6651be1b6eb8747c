package sqltext

import (
	_ "embed" // the names of built-in functions
	"strings"
)

//go:embed builtins.txt
var builtinNames string

// harmlessCallNames are the built-in functions that leave nothing in the session, and the SQL keywords that may precede a parenthesis. The
// server calls a user's function with one of these names only if its arguments fit better, or if search_path puts its schema before
// pg_catalog.
var (
	harmlessCallNames = wordSet(builtinNames + ` and or not in exists any all some values select from where on using as when then else case between like ilike
		similar by having limit offset returning set over partition filter within group distinct array row coalesce nullif greatest least cast
		extract substring position overlay trim grouping sets rollup cube lateral join union except intersect with materialized is key
		conflict check references unique interval time timestamp varchar char character varying bit numeric decimal dec float precision
		xmlelement xmlforest xmlconcat xmlattributes xmlparse xmlpi xmlroot xmlserialize xmlexists normalize treat explain analyze
		vacuum to default constraint rows range groups tablesample bernoulli system exclude return repeatable called
		only include stdin stdout exists nothing escape ordinality columns passing do update insert delete operator`)
	// sessionBuiltins maps the built-in functions that may change or read session state to their effects.
	sessionBuiltins = map[string]SessionEffects{
		"setseed":                             LeavesInvisibleState,
		"pg_backup_start":                     LeavesInvisibleState | LeavesPermanentState,
		"pg_start_backup":                     LeavesInvisibleState | LeavesPermanentState,
		"pg_replication_origin_session_setup": LeavesInvisibleState | LeavesPermanentState,
		"pg_copy_logical_replication_slot":    CreatesReplicationSlot,
		"pg_copy_physical_replication_slot":   CreatesReplicationSlot,
		"pg_create_logical_replication_slot":  CreatesReplicationSlot,
		"pg_create_physical_replication_slot": CreatesReplicationSlot,
		"pg_advisory_lock":                    MayPinSession | PinsSession,
		"pg_advisory_lock_shared":             MayPinSession | PinsSession,
		"pg_try_advisory_lock":                MayPinSession | PinsSession,
		"pg_try_advisory_lock_shared":         MayPinSession | PinsSession,
		"pg_advisory_unlock":                  MayUnpinSession,
		"pg_advisory_unlock_shared":           MayUnpinSession,
		"pg_advisory_unlock_all":              MayUnpinSession,
		"currval":                             ReadsCurrval,
		"lastval":                             ReadsCurrval,
	}
)

func wordSet(names string) map[string]struct{} {
	m := map[string]struct{}{}
	for _, name := range strings.Fields(names) {
		m[name] = struct{}{}
	}
	return m
}

// inWordSet reports whether a word, whatever its case, is one of names.
func inWordSet(word []byte, names map[string]struct{}) bool {
	var b NameBuffer
	_, ok := names[string(LowerInPlace(b[:copy(b[:], word)]))]
	return ok
}

func (l *Lexer) isInWordSet(t Token, words map[string]struct{}) bool {
	return t.Class == Word && inWordSet(l.Bytes(t), words)
}

// settingsView is the view on which an UPDATE is a SET.
const settingsView = "pg_settings"

// scanCalls reads to the end of the statement that begins with head. It records function calls, and the few keywords that make an otherwise
// harmless statement leave state in the session. last is the token before the lexer's position. A name before a parenthesis may also be an
// alias with a column list, which the surrounding tokens show. In case of doubt, the name counts as a function.
func (r *analyzer) scanCalls(head, last Token) {
	var schema, lead, beforeLast Token // lead precedes the current name, which may be qualified
	followsOperand, updating := false, r.Is(head, "update")
	for t := r.nextAndVisit(); !t.EndsStatement(); beforeLast, last, t = last, t, r.nextAndVisit() {
		if t.Char == '(' && last.IsName() {
			r.recordCall(lead, schema, last, followsOperand)
			followsOperand = followsOperand || r.Is(last, "operator")
		}
		if !t.IsName() {
			continue
		}
		schema = beforeLast
		if last.Char != '.' {
			schema, lead = Token{}, last
		}
		if updating && r.IsNamed(t, settingsView) {
			r.Effects |= RunsUnseenCode | AffectsParsing
		}
		if t.End-t.Start > len("execute") || t.Class != Word || last.Char == '.' {
			continue
		}
		switch word := r.Bytes(t); word[0] | 0x20 {
		case 'i':
			if equalsLower(word, "into") && r.Is(last, "insert", "merge") {
				r.traits |= WritesRows
			} else if equalsLower(word, "into") {
				r.Effects |= MayPinSession | AffectsParsing
				r.traits |= MayChangeCatalog
			}
		case 'u', 's':
			updating = equalsLower(word, "update") || updating && !equalsLower(word, "set")
			if equalsLower(word, "update") && r.Is(head, "with") && !r.Is(last, "for", "key") {
				r.traits |= WritesRows
			}
		case 'd':
			if equalsLower(word, "delete") && r.Is(head, "with") {
				r.traits |= WritesRows
			}
		case 'h':
			if equalsLower(word, "hold") && r.Is(last, "with") && r.Is(head, "declare") {
				r.Effects |= MayPinSession | PinsSession
			}
		case 'c', 'e':
			mayWrapExecute := r.Is(head, "explain") || r.Is(head, "create") && r.Is(last, "as")
			if r.Is(head, "explain") && equalsLower(word, "create") {
				r.Effects |= MayPinSession | RunsUnseenCode | AffectsParsing
				r.traits |= MayChangeCatalog
			} else if mayWrapExecute && equalsLower(word, "execute") {
				r.analyzeExecute()
			}
		case 'o':
			followsOperand = followsOperand || equalsLower(word, "on") && r.Is(last, "distinct")
		}
	}
}

// recordCall records a name that is followed by a parenthesis as a function call, unless it is harmless or certainly no function. schema is
// the zero Token if the name is unqualified. lead is the token before the name, or before its schema. followsOperand is as for
// MayBeColumnList.
func (r *analyzer) recordCall(lead, schema, name Token, followsOperand bool) {
	if schema.Class == EndOfText || r.IsNamed(schema, "pg_catalog") {
		if r.isInWordSet(name, harmlessCallNames) || r.recordSessionBuiltin(lead, name, followsOperand) || r.isCTEColumnList() {
			return
		}
	}
	isAlias := lead.Char == ')' && !followsOperand
	if isAlias || lead.Class == Cast || r.Is(lead, "into", "copy", "as", "with", "recursive", "table", "references") {
		return
	}
	r.Effects |= CallsUserCode
	if !r.MayBeColumnList(lead, followsOperand) { // The source code of a function in UserFunctions can pin the client.
		r.recordFunction(name)
	}
}

// recordSessionBuiltin reports whether name is one of the sessionBuiltins, set_config, or a function that signals a backend, and if so
// records its effects.
//
// The name may instead be an alias with a column list, as in FROM t x(a, b). If that is possible, effects such as PinsSession are not
// recorded. The name then only causes a query that inspects the session afterwards, and package catalog adds whatever else the connection's
// next client needs.
func (r *analyzer) recordSessionBuiltin(lead, name Token, followsOperand bool) bool {
	var b NameBuffer
	function := r.NormalizeName(&b, name)
	does, isSetConfig := sessionBuiltins[string(function)], string(function) == "set_config"
	switch {
	case string(function) == cancelBackend, string(function) == terminateBackend:
		r.SignalsBackend = true
	case does == 0 && !isSetConfig:
		return false
	case r.MayBeColumnList(lead, followsOperand):
		r.Effects |= RunsUnseenCode | MayPinSession
	case isSetConfig:
		r.analyzeSetConfig()
	default:
		r.Effects |= does
	}
	return true
}

// isCTEColumnList reports whether the parenthesis before the lexer's position opens the column list in WITH name(columns) AS (query). It
// only looks ahead. A function in FROM can be followed by AS (column type), so the query must begin with words that cannot be a column
// definition.
func (l Lexer) isCTEColumnList() bool {
	for t := (Token{Char: ','}); t.Char != ')'; t = l.Next() {
		if t.Char != ',' || !l.Next().IsName() {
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
	if t.Char != '(' {
		return false
	}
	for t.Char == '(' {
		t = l.Next()
	}
	next := l.Next()
	if l.Is(t, "update") {
		for next.IsName() || next.Char == '.' {
			t, next = next, l.Next()
			if t.IsName() && l.Is(next, "set") {
				return true
			}
		}
	}
	return l.Is(t, "select", "with", "table") || l.Is(t, "values") && next.Char == '(' || l.Is(t, "insert", "merge", "delete") && l.Is(next, "into", "from")
}

// MayCallCurrvalInString reports whether a SELECT or CALL has a string with a call of currval() or lastval() in the usual spelling. The
// strings of other statements are usually mere data. Outside a string, the same spelling can be an alias with its column list.
func MayCallCurrvalInString(text []byte) bool {
	l := NewLexer(text)
	if !containsFourLetters(text, "val(") || !l.Is(l.Next(), "select", "call") {
		return false
	}
	for t := l.Next(); t.Class != EndOfText; t = l.Next() {
		if t.Class == String && containsCurrvalOrLastval(l.Bytes(t)) {
			return true
		}
	}
	return l.Ambiguous && containsCurrvalOrLastval(text)
}

func containsCurrvalOrLastval(text []byte) bool {
	const nameLength = len("currval")
	for at := nameLength; at < len(text); at++ {
		if name := text[at-nameLength : at]; text[at] == '(' && (equalsLower(name, "currval") || equalsLower(name, "lastval")) {
			return true
		}
	}
	return false
}
