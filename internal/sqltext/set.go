package sqltext

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// Interpreting are the settings under which one text becomes different statements: the server converts literals when it parses,
// and works out constants when it plans.
// search_path and the role are missing because the server itself analyses a statement anew when they change.
var Interpreting = []string{"client_encoding", "datestyle", "timezone", "intervalstyle", "standard_conforming_strings", "backslash_quote",
	"array_nulls", "transform_null_equals", "lc_monetary", "timezone_abbreviations", "xmloption", "extra_float_digits", "bytea_output", "quote_all_identifiers",
	"lc_numeric", "lc_time"}

// interprets reports whether a prepared statement keeps the effect of a setting, in its meaning or in its plan.
func interprets(name []byte) bool {
	return AffectsPlans(name) || slices.ContainsFunc(Interpreting, func(x string) bool { return is(name, x) })
}

// Assignment is what a SET, a RESET or a call of set_config does.
type Assignment struct {
	// Name is the setting's, in lower case, and empty if the text does not show it. The forms that name none have "all", "transaction",
	// "constraints" and "characteristics".
	Name      []byte
	Parameter int  // of set_config: the name is the value of $n
	Local     bool // certainly until the transaction ends
	Back      bool // to the value of the login
}

// synonyms are what SET calls settings by other words.
var synonyms = map[string]string{"time": "timezone", "names": "client_encoding", "schema": "search_path", "xml": "xmloption",
	"authorization": "session_authorization", "sort_mem": "work_mem", "vacuum_mem": "maintenance_work_mem"}

// Assignment reads what follows head, a SET or RESET, up to the value. The name is appended to buffer.
func (l *Lexer) Assignment(head Token, buffer []byte) Assignment {
	a := Assignment{Back: l.Is(head, "reset")}
	var b NameBuffer
	for t := l.Peek(); t.IsName(); t = l.Peek() {
		l.at = t.End
		next := l.Peek()
		if len(buffer) == 0 && next.IsName() && l.Is(t, "local", "session") {
			a.Local = a.Local || l.Is(t, "local")
			continue
		}
		if buffer = append(buffer, l.Name(&b, t)...); next.Sign == '.' {
			buffer, l.at = append(buffer, '.'), next.End
			continue
		}
		if other := synonyms[string(buffer)]; other != "" && t.Class == Word {
			buffer = append(buffer[:0], other...)
		}
		if next.Sign == '=' || l.Is(next, "to", "zone", "option") {
			l.at = next.End
		}
		value := l.Peek()
		a.Back = a.Back || l.Is(value, "default") || l.Is(next, "zone") && l.Is(value, "local")
		a.Name = Lower(buffer)
		break
	}
	return a
}

// Lower folds the letters of ASCII in place, as PostgreSQL does for names.
func Lower(name []byte) []byte {
	for i, c := range name {
		name[i] = fold(c)
	}
	return name
}

// SetConfig looks ahead at the arguments of set_config, from behind its parenthesis. The name is appended to buffer.
func (l *Lexer) SetConfig(buffer []byte) (a Assignment) {
	ahead := *l
	if name := ahead.constant(0); ahead.Next().Sign == ',' {
		switch written := l.Bytes(name); {
		case name.Class == Parameter:
			a.Parameter, _ = strconv.Atoi(string(written[1:])) // 0 is none
		case name.Class == String && (written[0] != '\'' || bytes.IndexByte(written, '\\') < 0):
			a.Name = Lower(l.AppendValue(buffer, name))
		}
	}
	// Nested calls read the same bytes again, hence the bound.
	ahead = *l
	for depth, commas := 0, 0; commas < 2; {
		t := ahead.Next()
		switch l.lookedAhead++; {
		case t.Class == End, depth < 0, l.lookedAhead > 4*len(l.text):
			return a
		case t.Sign == '(', t.Sign == '[':
			depth++
		case t.Sign == ')', t.Sign == ']':
			depth--
		case t.Sign == ',' && depth == 0:
			commas++
		}
		l.lookedAhead += t.End - t.Start
	}
	a.Local = ahead.isTrue(ahead.constant(0)) && ahead.Next().Sign == ')'
	return a
}

// NameSetToNull reads the arguments of set_config, from after its parenthesis. If they are a constant name and NULL, which resets that
// setting, it returns the name in lower case. Otherwise it returns "".
func (l *Lexer) NameSetToNull() string {
	name := l.constant(0)
	if name.Class != String || l.Next().Sign != ',' || !l.Is(l.Next(), "null") {
		return ""
	}
	return string(Lower(l.AppendValue(nil, name)))
}

// isTrue reports whether a constant becomes the boolean true.
func (l *Lexer) isTrue(t Token) bool {
	var b NameBuffer
	value := l.Bytes(t)
	if t.Class == String {
		value = bytes.Trim(l.AppendValue(b[:0], t), " ")
	}
	begins := func(word string) bool { return len(value) > 0 && is(value, word[:min(len(value), len(word))]) }
	return begins("true") || begins("yes") || begins("1") || is(value, "on")
}

// constant reads a string, number, parameter or TRUE, in parentheses and casts that keep its value. For all else it returns End.
func (l *Lexer) constant(depth int) (t Token) {
	const deepest = 8
	switch from := *l; {
	case depth > deepest:
		return Token{}
	case l.keepingType():
		if t = l.Next(); t.Class != String {
			return Token{}
		}
	default:
		*l = from
		t = l.Next()
	}
	if cast := l.Is(t, "cast") && l.Next().Sign == '('; cast || t.Sign == '(' {
		if t = l.constant(depth + 1); cast && (!l.Is(l.Next(), "as") || !l.keepingType()) || l.Next().Sign != ')' {
			return Token{}
		}
	}
	for l.Peek().Class == Cast {
		if l.Next(); !l.keepingType() {
			return Token{}
		}
	}
	if t.Class != String && t.Class != Number && t.Class != Parameter && !l.Is(t, "true") {
		return Token{}
	}
	return t
}

// keepingType reads a type, and reports whether a cast to it keeps a name or a truth as it is.
func (l *Lexer) keepingType() bool {
	t := l.Next()
	if l.Spells(t, "pg_catalog") && l.Next().Sign == '.' {
		t = l.Next()
	}
	if l.Is(t, "character", "char") {
		return l.Is(l.Next(), "varying")
	}
	return l.Is(t, "boolean") || l.Spells(t, "text", "varchar", "bpchar", "name", "bool")
}

// set reads a SET or RESET up to the value.
func (r *reader) set(head Token) {
	var b NameBuffer
	a := r.Assignment(head, b[:0])
	if a.Back {
		r.traits |= Restores
	}
	switch name := string(a.Name); {
	case name == "all" && a.Back:
		r.Does |= ResetsAll
	case r.Is(head, "reset"):
		r.resets(a.Name)
	case name == "transaction", name == "constraints": // until the transaction ends
	case name == "characteristics":
		for _, mode := range [...]string{"isolation", "read_only", "deferrable"} {
			r.changes([]byte("default_transaction_"+mode), false)
		}
	case name == "":
		r.Does |= Hidden
	default:
		r.assigns(a)
	}
}

// assigns notes an assignment that has a name.
func (r *reader) assigns(a Assignment) {
	if !r.Unsure && r.Peek().Class != End {
		r.assignsOwnOption(a)
	}
	if a.Local {
		r.traits |= SetsLocally
	}
	switch string(a.Name) {
	case TempBuffers:
		r.Does |= SizesBuffers
	case LibraryPath:
		r.Does |= MovesLibraries
	}
	if outlivesTransaction := !a.Local || string(a.Name) == "seed"; outlivesTransaction {
		r.changes(a.Name, a.Back)
	} else if interprets(a.Name) {
		r.Does |= Reinterprets
	}
}

// assignsOwnOption notes an assignment if it is meant for Fencepost. The reader is in front of the value of a SET.
func (r *reader) assignsOwnOption(a Assignment) {
	switch string(a.Name) {
	case TargetOption, RoleOption:
		r.traits |= SetsTarget
	case ReadsOption:
		r.traits |= NamesReads
		if !a.Back && r.SettingValue(r.Peek()) != "lagging" {
			r.traits |= NeedsPrimary
		}
	}
}

// SettingValue returns the value that a token stands for in a SET, in lower case.
func (l *Lexer) SettingValue(t Token) string {
	if t.IsName() {
		return strings.ToLower(l.Identifier(t))
	}
	if t.Class == String {
		return string(Lower(l.AppendValue(nil, t)))
	}
	return string(l.Bytes(t))
}

// NamesReads reports whether ReadsOption follows head, a SET or SHOW. It reads up to the value, as Assignment does.
func (l *Lexer) NamesReads(head Token) bool {
	var b NameBuffer
	return string(l.Assignment(head, b[:0]).Name) == ReadsOption
}

func (r *reader) changes(name []byte, back bool) {
	if interprets(name) {
		r.Does |= Reinterprets
	}
	switch {
	case string(name) == "seed", string(name) == "session_authorization" && !back:
		r.Does |= Sticks
	case back:
		r.resets(name)
	default:
		r.Does |= Sets
		r.Names = Note(r.Names, string(name))
		r.ResetNames = slices.DeleteFunc(r.ResetNames, func(reset string) bool { return reset == string(name) })
	}
}

func (r *reader) resets(name []byte) {
	if string(name) == "session_authorization" { // The server reports that setting, but not that the role goes back with it.
		name = []byte("role")
	}
	r.Does |= Resets
	r.ResetNames = Note(r.ResetNames, string(name))
}

// setConfig notes a call of set_config. The server lists no undeclared settings (app.tenant), so a name that is computed cannot be asked for.
func (r *reader) setConfig() {
	var b NameBuffer
	a := r.SetConfig(b[:0])
	if a.Local {
		r.traits |= SetsLocally
	}
	switch {
	case len(a.Name) > 0:
		r.assigns(a)
	case a.Local && a.Parameter > 0 && len(r.Locals) < MaxNamed:
		r.Locals = append(r.Locals, a.Parameter)
	case a.Local:
		r.Does |= Reinterprets
	case a.Parameter > 0 && len(r.Parameters) < MaxNamed:
		r.Does |= Sets
		r.Parameters = append(r.Parameters, a.Parameter)
	default:
		r.Does |= Sticks | Reinterprets
	}
}

// code looks for functions and the names of undeclared settings in the body of a DO and, if deeper, in the strings there, which it may EXECUTE.
func (r *reader) code(body []byte, deeper bool) {
	in := reader{Lexer: Lex(body)}
	var last Token
	for t := in.Next(); t.Class != End; last, t = t, in.Next() {
		switch {
		case in.Is(t, "set"):
			in.set(t)
		case in.Is(t, "deallocate"):
			r.Does |= DropsSome
		case t.Sign == '(' && in.Spells(last, "set_config"):
			in.Does = 0 // an UPDATE may SET a column named seed
			if in.setConfig(); in.Does&Sticks != 0 || len(in.Parameters) > 0 {
				r.Does |= Sticks
			}
		case t.Sign == '(' && in.Spells(last, cancelBackend, terminateBackend): // They are as harmless as those in callable.
		case t.Sign == '(' && last.IsName() && !in.among(last, callable):
			name := in.Identifier(last)
			r.Does |= special[name] & (Sticks | Lasts)
			r.Functions = Note(r.Functions, name)
		case t.Class == String && deeper:
			r.code(in.AppendValue(nil, t), false)
		}
		r.Does |= in.Does & SizesBuffers
	}
	for _, name := range in.Names {
		if strings.Contains(name, ".") {
			r.Names = Note(r.Names, name)
		}
	}
}
