package state

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// set reads what follows SET, up to the value.
func (r *reader) set() {
	if t := r.setting(); t.kind == sign && t.sign == ';' {
		r.at = t.start // SET NAMES has none
	}
}

// setting returns the last token that it has read.
func (r *reader) setting() token {
	t := r.next()
	switch {
	case r.is(t, "local"):
		if t = r.next(); r.is(t, "time", "names", "xml") || interprets(r.sql[t.start:t.end]) {
			r.Does |= Reinterprets
		}
		return t
	case r.is(t, "transaction", "constraints"):
		return t // until the transaction ends
	case r.is(t, "session"):
		switch t = r.next(); {
		case r.is(t, "authorization"):
			if t = r.next(); r.is(t, "default") {
				r.Does |= Resets
			} else {
				r.Does |= Sticks
			}
			return t
		case r.is(t, "characteristics"):
			r.Does |= Sets
			r.name("default_transaction_isolation")
			r.name("default_transaction_read_only")
			r.name("default_transaction_deferrable")
			return t
		}
	}
	if t.kind != word && t.kind != quoted {
		r.Does |= Hidden
		return t
	}
	name, t := r.settingName(t)
	r.changes(name, r.is(t, "default", "local"))
	return t
}

// settingName returns the name that begins with t, in lower case, and the token behind it and what stands between name and value.
func (r *reader) settingName(t token) (string, token) {
	name := r.identifier(t)
	if t.kind == word {
		if other := synonyms[name]; other != "" {
			name = other
		}
	}
	t = r.next()
	for t.kind == sign && t.sign == '.' {
		name += "." + r.identifier(r.next())
		t = r.next()
	}
	if t.kind == sign && t.sign == '=' || r.is(t, "to", "zone", "option") {
		t = r.next()
	}
	return strings.ToLower(name), t
}

// synonyms are what SET calls settings by other words.
var synonyms = map[string]string{"time": "timezone", "names": "client_encoding", "schema": "search_path", "xml": "xmloption"}

func (r *reader) changes(name string, back bool) {
	if interprets([]byte(name)) {
		r.Does |= Reinterprets
	}
	switch {
	case name == "seed", name == "session_authorization":
		r.Does |= Sticks
	case back:
		r.Does |= Resets
	default:
		r.Does |= Sets
		r.name(name)
	}
}

// Interpreting are the settings under which one text becomes different statements: the server converts literals when it parses,
// and works out constants when it plans.
// search_path and the role are missing because the server itself analyses a statement anew when they change.
var Interpreting = []string{"client_encoding", "datestyle", "timezone", "intervalstyle", "standard_conforming_strings", "backslash_quote",
	"array_nulls", "transform_null_equals", "lc_monetary", "timezone_abbreviations", "xmloption", "extra_float_digits", "bytea_output", "quote_all_identifiers"}

func interprets(name []byte) bool {
	name = bytes.Trim(name, `"'`)
	return slices.ContainsFunc(Interpreting, func(x string) bool { return is(name, x) })
}

// setConfig reads the arguments of set_config, which are looked at again for what they call. The server lists no undeclared settings
// (app.tenant), so a name that is computed cannot be asked for.
func (r *reader) setConfig() {
	l := r.lexer
	name := l.next()
	parameter := name.sign == '$'
	if parameter {
		name = l.next()
	}
	t := l.next()
	if t.sign == ':' && l.next().sign == ':' && l.next().kind == word { // a cast
		t = l.next()
	}
	literal := r.sql[name.start:name.end]
	switch {
	case r.local():
		if t.sign == ',' && parameter && len(r.Locals) < maxNamed {
			n, _ := strconv.Atoi(string(literal))
			r.Locals = append(r.Locals, n)
		} else if t.sign != ',' || name.kind != text || interprets(unquote(literal)) {
			r.Does |= Reinterprets
		}
	case t.sign == ',' && parameter && len(r.Parameters) < maxNamed:
		n, _ := strconv.Atoi(string(literal)) // 0 is no parameter of any Bind
		r.Does |= Sets
		r.Parameters = append(r.Parameters, n)
	case t.sign == ',' && name.kind == text && !bytes.Contains(literal, []byte(`\`)):
		r.changes(string(lower(unquote(literal))), false)
	default:
		r.Does |= Sticks | Reinterprets
	}
}

// local looks ahead for the last argument of set_config: the value lasts until the transaction ends. Nested calls read the same
// bytes again, hence the bound.
func (r *reader) local() bool {
	l := r.lexer
	var last, before token
	for depth := 0; r.ahead < 4*len(r.sql); {
		from := l.at
		t := l.next()
		r.ahead += l.at - from
		switch {
		case t.kind == end:
			return false
		case t.sign == '(', t.sign == '[':
			depth++
		case t.sign == ')', t.sign == ']':
			if depth--; depth < 0 {
				value := bytes.Trim(r.sql[last.start:last.end], "'")
				return before.sign == ',' && (is(value, "true") || last.kind == text && is(value, "t"))
			}
		}
		before, last = last, t
	}
	return false
}

// Bound is the report on one execution of a text with Parameters. value returns that of $n, nil if it is not known.
func (r *Report) Bound(value func(n int) []byte) *Report {
	bound := reader{Report: *r}
	bound.Names, bound.Parameters = slices.Clone(r.Names), nil
	for _, n := range r.Parameters {
		if name := value(n); name == nil || len(name) > 4*maxName || bytes.IndexByte(name, 0) >= 0 {
			bound.Does |= Sticks
		} else {
			bound.changes(string(lower(name)), false)
		}
	}
	return &bound.Report
}

// SetsReading reports whether one of the Locals is among the Interpreting in one execution. value is as for Bound.
func (r *Report) SetsReading(value func(n int) []byte) bool {
	for _, n := range r.Locals {
		if name := value(n); name == nil || interprets(name) {
			return true
		}
	}
	return false
}

// unquote returns the contents of a string. Escapes by backslash stay.
func unquote(s []byte) []byte {
	if s[0] == '$' {
		tag := s[:bytes.IndexByte(s[1:], '$')+2]
		return bytes.TrimSuffix(s[len(tag):], tag)
	}
	s = bytes.TrimSuffix(s[bytes.IndexByte(s, '\'')+1:], []byte("'"))
	return bytes.ReplaceAll(s, []byte("''"), []byte("'"))
}

// block looks for the names of undeclared settings in the text of a DO.
func (r *reader) block() {
	for {
		t := r.next()
		if t.kind == end || t.kind == sign && t.sign == ';' {
			return
		}
		if t.kind == text {
			r.inner(unquote(r.sql[t.start:t.end]), true)
		}
	}
}

// inner reads the body of a DO and, if deeper, the strings in it, which it may EXECUTE.
func (r *reader) inner(sql []byte, deeper bool) {
	in := reader{lexer: lexer{sql: sql}}
	var last token
	for t := in.next(); t.kind != end; t = in.next() {
		switch {
		case in.is(t, "set"):
			in.set()
		case t.sign == '(' && in.is(last, "set_config"):
			in.Does = 0 // an UPDATE may SET a column named seed
			if in.setConfig(); in.Does&Sticks != 0 || len(in.Parameters) > 0 {
				r.Does |= Sticks
			}
		case t.sign == '(' && last.kind == word && !in.in(last, callable):
			r.Does |= special[in.identifier(last)] & Sticks
			r.Functions = note(r.Functions, in.identifier(last))
		case t.kind == text && deeper:
			r.inner(unquote(sql[t.start:t.end]), false)
		}
		last = t
	}
	for _, name := range in.Names {
		if strings.Contains(name, ".") {
			r.name(name)
		}
	}
}
