package state

import (
	"bytes"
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
		only include stdin stdout exists nothing escape ordinality columns passing do update insert delete`)
	// special are built-in functions that do leave something, or may.
	special = map[string]Does{
		"setseed": Sticks, "pg_backup_start": Sticks, "pg_start_backup": Sticks, "pg_replication_origin_session_setup": Sticks,
		"pg_advisory_lock": Keeps | Leaves, "pg_advisory_lock_shared": Keeps | Leaves,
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

// known reports whether a parenthesis behind name, whatever its case, begins nothing but what leaves the session as it is.
func known(name []byte) bool { return in(name, callable) }

func in(name []byte, names map[string]struct{}) bool {
	var b [maxName]byte
	if len(name) > len(b) {
		return false
	}
	for i, c := range name {
		if c >= 'A' && c <= 'Z' {
			c |= 0x20
		}
		b[i] = c
	}
	_, ok := names[string(b[:len(name)])]
	return ok
}

func (r *reader) in(t token, names map[string]struct{}) bool {
	return t.kind == word && in(r.sql[t.start:t.end], names)
}

// settingsView is the view on which an UPDATE is a SET.
const settingsView = "pg_settings"

// calls looks for functions, and for the few words that make a harmless statement one that leaves something, up to the end of
// the statement that begins with head. Names before a parenthesis that are no functions (aliases with columns) are told by
// what is in front of them; where that is not certain, they count as functions.
func (r *reader) calls(head token) {
	first, lead := head, token{} // of the present name, which may be qualified, and what is before it
	distinctOn := false
	last := head
	for {
		t := r.next()
		switch {
		case t.kind == end, t.kind == sign && t.sign == ';':
			return
		case t.kind == sign && t.sign == '(' && (last.kind == word || last.kind == quoted):
			alias := lead.kind == sign && (lead.sign == ':' || lead.sign == ')' && !distinctOn) ||
				r.is(lead, "into", "copy", "as", "with", "recursive", "table", "references")
			if !alias {
				r.call(first, last)
			}
		case t.kind == word || t.kind == quoted:
			if last.kind != sign || last.sign != '.' {
				first, lead = t, last
			}
			switch {
			case r.is(t, "into") && !r.is(last, "insert", "merge"):
				r.Does |= Keeps | Reinterprets
			case r.is(lead, "update", "only") && is(bytes.Trim(r.sql[t.start:t.end], `"`), settingsView):
				r.Does |= Hidden | Reinterprets
			case r.is(t, "hold") && r.is(last, "with"):
				r.Does |= Keeps | Leaves
			case r.is(t, "create") && r.is(head, "explain"):
				r.Does |= Keeps | Hidden | Reinterprets
			case r.is(t, "execute") && r.is(head, "explain"):
				r.Does |= Keeps | Hidden
			case r.is(t, "on") && r.is(last, "distinct"):
				distinctOn = true
			}
		}
		last = t
	}
}

// call notes the call of a function; first is its schema's token, or its own.
func (r *reader) call(first, name token) {
	switch {
	case first != name && !r.is(first, "pg_catalog"):
	case r.in(name, callable):
		return
	case is(bytes.Trim(r.sql[name.start:name.end], `"`), "set_config"):
		r.setConfig()
		return
	case name.kind == word:
		if does := special[string(lower(r.sql[name.start:name.end]))]; does != 0 {
			r.Does |= does
			return
		}
	}
	r.Does |= Hidden | Keeps
	r.Functions = note(r.Functions, r.identifier(name))
}
