package catalog

import (
	"bytes"
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// analyzeSet analyses the SET or RESET statement that begins with head. It ignores a statement in the client's own SQL, which package state
// tracks.
func (r *sqlAnalyzer) analyzeSet(head sqltext.Token) {
	if r.isClientSQL {
		return
	}
	l := r.lexerAfter(head)
	a := l.ParseAssignment(head, nil)
	if a.IsReset {
		r.addSettingReset(string(a.Name), a.Local)
	}
	switch name := string(a.Name); {
	case name == "all" && a.IsReset:
		r.addEffect(SetsAnySetting|MayChangeParsing, "RESET ALL")
	case name == "transaction", name == "constraints":
	case name == "characteristics":
		for _, what := range []string{"isolation", "read_only", "deferrable"} {
			r.addSettingChange("default_transaction_"+what, a.Local)
		}
	case name == "session_authorization" && a.IsReset:
		r.addSettingChange("role", a.Local)
	default:
		r.addSettingChange(name, a.Local)
	}
}

// analyzeSetConfig analyses a call of set_config, given its opening parenthesis. It looks ahead with the analyzer's own lexer rather than a
// copy, because that lexer limits how often nested calls read the same bytes.
func (r *sqlAnalyzer) analyzeSetConfig(open sqltext.Token) {
	r.l.Seek(open.End)
	a := r.l.PeekSetConfig(nil)
	r.addSettingChange(string(a.Name), a.Local)
}

// addSettingChange records that the text changes a setting. The name is "", or contains computedPlaceholder, if it is computed at run time.
// The parameter local says that the change ends with the transaction.
func (r *sqlAnalyzer) addSettingChange(name string, local bool) {
	computed := name == "" || strings.Contains(name, computedPlaceholder) || !isASCII(name) || len(name) > 4*sqltext.MaxNameBytes
	name = strings.ToLower(name)
	if computed || slices.Contains(sqltext.ParseTimeSettings, name) {
		r.addEffect(MayChangeParsing, "")
	}
	if name == "search_path" {
		r.addEffect(SetsSearchPath, "")
	}
	switch {
	case name == "seed", name == "session_authorization" && !local:
		r.addEffect(LeavesHiddenState, "sets "+name)
	case local, strings.HasPrefix(name, "transaction_") && name != "transaction_timeout" && !strings.Contains(name, "."):
	case computed:
		r.addEffect(SetsComputedName, "sets a setting with a computed name")
	case r.body != nil:
		r.body.changedSettings = append(r.body.changedSettings, name)
	default:
		r.Merge(r.c.effectsOfSet(name))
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

// analyzeBuiltinCall records a call of a built-in function that is not immutable. t is the function's name, and open is the parenthesis
// after it.
func (r *sqlAnalyzer) analyzeBuiltinCall(w *builtinWord, t, open sqltext.Token) {
	switch {
	case !w.isStateful() && r.body == nil:
	case !w.isStateful():
		r.analyzeStableCall(w, t, open)
	case r.l.MayBeColumnList(r.beforeName, r.operandMayFollow):
		r.addPossibleBuiltinCall(w)
	case w.keyword == "set_config":
		r.addEffect(sessionDependent, "")
		arguments := r.lexerAfter(open)
		if name := arguments.SettingResetByNull(); name != "" {
			r.addSettingReset(name, true)
		}
		if !r.isClientSQL {
			r.analyzeSetConfig(open)
		}
	case strings.HasSuffix(w.keyword, "_slot"):
		args := r.callArguments(open)
		named := slices.ContainsFunc(args, func(a textSpan) bool { l := r.lexerForSpan(a); return l.Is(l.Next(), "temporary") })
		if args == nil || named || len(args) >= 3 && !r.isFalseLiteral(args[2]) {
			r.addEffect(w.flags, "a temporary replication slot")
		} else if len(args) < 3 && strings.HasPrefix(w.keyword, "pg_copy_") {
			// Most sources are permanent, so the client is not pinned. A client that has made the temporary source is pinned already.
			r.addEffect(MayLeaveHiddenState, "a copy of a replication slot that may be temporary")
		}
	case r.body != nil:
		r.addEffect(w.flags, r.l.Identifier(t))
	default:
		r.addEffect(w.flags, "")
		if w.flags&AdvancesSequence != 0 && r.SequenceKey == 0 {
			r.SequenceKey = 1
			for _, c := range r.l.Bytes(r.l.Peek()) {
				r.SequenceKey = (r.SequenceKey^uint32(c))*16777619 | 1
			}
		}
	}
}

// textSpan is a range of byte offsets in a sourceText.
type textSpan struct{ start, end int }

func (r *sourceText) lexerForSpan(s textSpan) sqltext.Lexer {
	return sqltext.NewLexer(r.l.Text()[s.start:s.end])
}

// callArguments returns the arguments of a call, given its opening parenthesis. It returns nil if they cannot be determined.
func (r *sourceText) callArguments(open sqltext.Token) []textSpan {
	args, end := r.splitTopLevel(open.End, func(_ *sqltext.Lexer, t sqltext.Token) bool { return t.Char == ',' })
	if end.Char != ')' {
		return nil
	}
	return args
}

// splitTopLevel splits the text that follows an offset at each token for which the function cuts returns true, except inside parentheses
// and brackets. It stops at the end of the statement or at an unmatched closing parenthesis, and returns that token too. Nested calls make
// it read the same bytes again, so its total lookahead is limited. Past the limit it returns no parts.
func (r *sourceText) splitTopLevel(from int, cuts func(*sqltext.Lexer, sqltext.Token) bool) (parts []textSpan, end sqltext.Token) {
	l := r.l
	l.Seek(from)
	for depth, at := 0, from; r.lookaheadBytes < 16*len(l.Text()); {
		t := l.Next()
		r.lookaheadBytes, at = r.lookaheadBytes+t.End-at, t.End
		switch {
		case t.Char == '(', t.Char == '[':
			depth++
		case t.EndsStatement(), depth == 0 && t.Char == ')':
			return append(parts, textSpan{from, t.Start}), t
		case t.Char == ')', t.Char == ']':
			depth--
		case depth == 0 && cuts(&l, t):
			parts, from = append(parts, textSpan{from, t.Start}), t.End
		}
	}
	return nil, sqltext.Token{}
}

// isFalseLiteral reports whether an expression is FALSE and nothing else. It also accepts 'f' and 'false', because dynamic SQL has the
// value in quotes.
func (r *sourceText) isFalseLiteral(s textSpan) bool {
	l := r.lexerForSpan(s)
	t := l.Next()
	isQuoted := slices.Contains([]string{"'f'", "'false'"}, string(l.Bytes(t)))
	return (l.Is(t, "false") || isQuoted) && l.Next().Class == sqltext.EndOfText
}

// maxGuessedSettings limits how many names of settings are guessed from one text.
const maxGuessedSettings = 64

// guessSettingNames collects the words in the text that may be names of custom settings. Code that cannot be analysed might set them. A
// word qualifies if it contains a dot, and follows a quote, $, {, SET or SESSION, unless it is evidently the name of a sequence or a table.
func (r *sqlAnalyzer) guessSettingNames() {
	text := r.l.Text()
	var found []string
	for at := 0; len(found) < maxGuessedSettings; {
		dot := bytes.IndexByte(text[at:], '.')
		if dot < 0 {
			break
		}
		start, end := at+dot, at+dot
		for start > at && isWordByte(text[start-1]) {
			start--
		}
		for end < len(text) && (isWordByte(text[end]) || text[end] == '.') {
			end++
		}
		at = end
		if name := text[start:end]; sqltext.IsCustomSettingName(name) && mayPrecedeSettingName(text[:start]) && !isRegclassLiteral(text[:start], text[end:]) {
			found = append(found, strings.ToLower(string(name)))
		}
	}
	slices.Sort(found)
	found = slices.Compact(found)
	if r.body != nil {
		r.body.guessedSettings = found
	} else {
		r.Merge(SideEffects{GuessedSettings: found})
	}
}

// isRegclassLiteral reports whether the string between two parts of a text is the name of a sequence or a table.
func isRegclassLiteral(before, after []byte) bool {
	const nextvalOrItsLike, cast = "val(", "::regclass"
	before, after = bytes.TrimRight(before, `'" `), bytes.TrimLeft(after, `'" `)
	return bytes.EqualFold(before[max(0, len(before)-len(nextvalOrItsLike)):], []byte(nextvalOrItsLike)) ||
		bytes.EqualFold(after[:min(len(after), len(cast))], []byte(cast))
}

func isWordByte(c byte) bool { return c|0x20-'a' < 26 || c-'0' < 10 || c == '_' || c >= 0x80 }

// mayPrecedeSettingName reports whether the name of a setting may come directly after the given text.
func mayPrecedeSettingName(before []byte) bool {
	if n := len(before); n > 0 && strings.IndexByte(`'"${`, before[n-1]) >= 0 {
		return true
	}
	before = bytes.TrimRight(before, " \t\r\n")
	return slices.ContainsFunc([]string{"set", "session"}, func(word string) bool {
		return len(before) >= len(word) && bytes.EqualFold(before[len(before)-len(word):], []byte(word))
	})
}
