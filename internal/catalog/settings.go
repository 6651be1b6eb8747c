package catalog

import (
	"bytes"
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// set reads a SET or RESET.
func (r *reader) set(head sqltext.Token) {
	if r.own {
		return
	}
	l := r.behind(head)
	a := l.Assignment(head, nil)
	if a.Back {
		r.resets(string(a.Name), a.Local)
	}
	switch name := string(a.Name); {
	case name == "all" && a.Back:
		r.does(SetsAny|SetsLocal, "RESET ALL")
	case name == "transaction", name == "constraints":
	case name == "characteristics":
		for _, what := range []string{"isolation", "read_only", "deferrable"} {
			r.changes("default_transaction_"+what, a.Local)
		}
	case name == "session_authorization" && a.Back:
		r.changes("role", a.Local)
	default:
		r.changes(name, a.Local)
	}
}

// setConfig reads a call of set_config. The reader's own lexer looks ahead, since it bounds how often nested calls read the same bytes.
func (r *reader) setConfig(open sqltext.Token) {
	r.l.Seek(open.End)
	a := r.l.SetConfig(nil)
	r.changes(string(a.Name), a.Local)
}

// changes notes a change of a setting; "" is a name that is computed.
func (r *reader) changes(name string, local bool) {
	computed := name == "" || strings.Contains(name, wildcard) || !isASCII(name) || len(name) > 4*sqltext.MaxName
	name = strings.ToLower(name)
	if computed || slices.Contains(sqltext.Interpreting, name) {
		r.does(SetsLocal, "")
	}
	switch {
	case name == "seed", name == "session_authorization" && !local:
		r.does(Sticks, "sets "+name)
	case local, strings.HasPrefix(name, "transaction_") && name != "transaction_timeout" && !strings.Contains(name, "."):
	case computed:
		r.does(SetsComputed, "sets a setting with a computed name")
	case r.code != nil:
		r.code.settings = append(r.code.settings, name)
	default:
		r.Add(r.c.setting(name))
	}
}

func isASCII(s string) bool {
	for i := range len(s) {
		if s[i] >= 0x80 {
			return false
		}
	}
	return true
}

// builtin notes a call of a built-in function that is not immutable.
func (r *reader) builtin(w *word, t, open sqltext.Token) {
	switch {
	case !w.isStateful() && r.code == nil:
	case !w.isStateful():
		r.stableCall(w, t, open)
	case r.l.MayNameColumns(r.lead, r.operand):
		r.possibleCall(w)
	case w.text == "set_config":
		r.does(depends, "")
		arguments := r.behind(open)
		if name := arguments.NameSetToNull(); name != "" {
			r.resets(name, true)
		}
		if !r.own {
			r.setConfig(open)
		}
	case strings.HasSuffix(w.text, "_slot"):
		args := r.arguments(open)
		named := slices.ContainsFunc(args, func(a span) bool { l := r.within(a); return l.Is(l.Next(), "temporary") })
		if args == nil || named || len(args) >= 3 && !r.isFalse(args[2]) {
			r.does(w.does, "a temporary replication slot")
		}
	case r.code != nil:
		r.does(w.does, r.l.Identifier(t))
	default:
		if r.does(w.does, ""); w.does&Draws != 0 && r.Sequence == 0 {
			r.Sequence = 1
			for _, c := range r.l.Bytes(r.l.Peek()) {
				r.Sequence = (r.Sequence^uint32(c))*16777619 | 1
			}
		}
	}
}

// span is a part of the text.
type span struct{ start, end int }

func (r *source) within(s span) sqltext.Lexer { return sqltext.Lex(r.l.Text()[s.start:s.end]) }

// arguments are those of the call whose parenthesis is open; nil if they cannot be told.
func (r *source) arguments(open sqltext.Token) []span {
	args, end := r.split(open.End, func(_ *sqltext.Lexer, t sqltext.Token) bool { return t.Sign == ',' })
	if end.Sign != ')' {
		return nil
	}
	return args
}

// split cuts the text from an offset on, outside of parentheses, until a statement or parenthesis closes.
// Nested calls read the same bytes again, hence the bound: beyond it there are no parts.
func (r *source) split(from int, cuts func(*sqltext.Lexer, sqltext.Token) bool) (parts []span, end sqltext.Token) {
	l := r.l
	l.Seek(from)
	for depth, at := 0, from; r.ahead < 16*len(l.Text()); {
		t := l.Next()
		r.ahead, at = r.ahead+t.End-at, t.End
		switch {
		case t.Sign == '(', t.Sign == '[':
			depth++
		case t.Ends(), depth == 0 && t.Sign == ')':
			return append(parts, span{from, t.Start}), t
		case t.Sign == ')', t.Sign == ']':
			depth--
		case depth == 0 && cuts(&l, t):
			parts, from = append(parts, span{from, t.Start}), t.End
		}
	}
	return nil, sqltext.Token{}
}

// isFalse reports whether an expression is FALSE and nothing else. Dynamic SQL has it in quotes.
func (r *source) isFalse(s span) bool {
	l := r.within(s)
	t := l.Next()
	isQuoted := slices.Contains([]string{"'f'", "'false'"}, string(l.Bytes(t)))
	return (l.Is(t, "false") || isQuoted) && l.Next().Class == sqltext.End
}

// maxGuesses bounds the names that are taken from one text.
const maxGuesses = 64

// guess collects what code that cannot be read may take for the name of an undeclared setting: words with a dot, behind a quote or a SET.
func (r *reader) guess() {
	text := r.l.Text()
	var found []string
	for at := 0; len(found) < maxGuesses; {
		dot := bytes.IndexByte(text[at:], '.')
		if dot < 0 {
			break
		}
		start, end := at+dot, at+dot
		for start > at && inWord(text[start-1]) {
			start--
		}
		for end < len(text) && (inWord(text[end]) || text[end] == '.') {
			end++
		}
		at = end
		if name := text[start:end]; settingLike(name) && introduces(text[:start]) && !namesRelationAt(text[:start], text[end:]) {
			found = append(found, strings.ToLower(string(name)))
		}
	}
	slices.Sort(found)
	if found = slices.Compact(found); r.code != nil {
		r.code.guesses = found
	} else {
		r.Add(Reach{Guesses: found})
	}
}

// namesRelationAt reports whether the string between two parts of a text is the name of a sequence or a table.
func namesRelationAt(before, after []byte) bool {
	const nextvalOrItsLike, cast = "val(", "::regclass"
	before, after = bytes.TrimRight(before, `'" `), bytes.TrimLeft(after, `'" `)
	return bytes.EqualFold(before[max(0, len(before)-len(nextvalOrItsLike)):], []byte(nextvalOrItsLike)) ||
		bytes.EqualFold(after[:min(len(after), len(cast))], []byte(cast))
}

func inWord(c byte) bool { return c|0x20-'a' < 26 || c-'0' < 10 || c == '_' || c >= 0x80 }

func settingLike(name []byte) bool {
	for part := range bytes.SplitSeq(name, []byte(".")) {
		if len(part) == 0 || part[0]-'0' < 10 {
			return false
		}
	}
	return len(name) <= 2*sqltext.MaxName && !slices.ContainsFunc(name, func(c byte) bool { return c >= 0x80 })
}

// introduces reports whether a setting's name may follow.
func introduces(before []byte) bool {
	if n := len(before); n > 0 && strings.IndexByte(`'"${`, before[n-1]) >= 0 {
		return true
	}
	before = bytes.TrimRight(before, " \t\r\n")
	return slices.ContainsFunc([]string{"set", "session"}, func(word string) bool {
		return len(before) >= len(word) && bytes.EqualFold(before[len(before)-len(word):], []byte(word))
	})
}
