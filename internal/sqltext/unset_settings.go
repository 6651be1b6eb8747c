package sqltext

import "bytes"

// A custom setting such as app.actor does not exist in a session until something sets it. From then on it exists for good, and a reset only
// makes it empty. This file finds the code that creates such a setting, and the code that can tell a missing one from an empty one. Like
// AppendSettingsRead it does not tokenize, and it lists the settings in the same way.

// AppendSettingsCreated appends the custom settings that text sets or resets, if only for a transaction.
func AppendSettingsCreated(dst, text []byte) []byte {
	for start, end := range words(text) {
		switch word, rest := text[start:end], text[end:]; {
		case equalsLower(word, "set"), equalsLower(word, "local"), equalsLower(word, "session"), equalsLower(word, "reset"):
			dst, _ = appendCustomName(dst, bytes.TrimLeft(rest, spaces))
		case equalsLower(word, "set_config"):
			dst = appendFirstArgument(dst, rest)
		}
	}
	return dst
}

// AppendSettingsTested is like AppendSettingsRead, but leaves out the reads that treat a missing setting and an empty one alike.
func AppendSettingsTested(dst, text []byte) []byte {
	return appendReads(dst, text, treatsNullAsEmpty)
}

// maxCallBytes is how far treatsNullAsEmpty looks in each direction.
const maxCallBytes = 256

// treatsNullAsEmpty reports whether the call of current_setting between two parts of a text is an argument of concat, or the first
// argument of a nullif or coalesce whose second is the empty string. The parameter after begins with the call's parenthesis.
func treatsNullAsEmpty(before, after []byte) bool {
	before = bytes.TrimSuffix(before[max(0, len(before)-maxCallBytes):], []byte("pg_catalog."))
	after = skipParentheses(after[:min(len(after), maxCallBytes)])
	after = bytes.TrimLeft(bytes.TrimPrefix(after, []byte("::text")), spaces)
	function, isFirst := enclosingCall(before)
	if equalsLower(function, "concat") {
		return len(after) > 0 && (after[0] == ',' || after[0] == ')')
	}
	isNullTest := equalsLower(function, "nullif") || equalsLower(function, "coalesce")
	second, hasSecond := bytes.CutPrefix(after, []byte(","))
	if !isNullTest || !isFirst || !hasSecond {
		return false
	}
	second = bytes.TrimLeft(second, spaces)
	rest := bytes.TrimLeft(second, "'") // In dynamic SQL, the quotes are doubled.
	isEmptyString := len(rest) < len(second) && (len(second)-len(rest))%2 == 0
	return isEmptyString && bytes.HasPrefix(bytes.TrimLeft(bytes.TrimPrefix(rest, []byte("::text")), spaces), []byte(")"))
}

// skipParentheses returns what follows the first pair of parentheses in text, or nil.
func skipParentheses(text []byte) []byte {
	depth := 0
	for at, c := range text {
		switch {
		case c == '(':
			depth++
		case c == ')' && depth == 1:
			return text[at+1:]
		case c == ')':
			depth--
		}
	}
	return nil
}

// enclosingCall returns the word before the last parenthesis that text leaves open, and reports whether only spaces follow that parenthesis.
func enclosingCall(text []byte) (function []byte, isFirstArgument bool) {
	depth := 0
	for at := len(text) - 1; at >= 0; at-- {
		switch {
		case text[at] == ')':
			depth++
		case text[at] == '(' && depth > 0:
			depth--
		case text[at] == '(':
			name := bytes.TrimRight(text[:at], spaces)
			start := len(name)
			for start > 0 && isSettingNameByte(name[start-1]) {
				start--
			}
			return name[start:], len(bytes.TrimLeft(text[at+1:], spaces)) == 0
		}
	}
	return nil, false
}
