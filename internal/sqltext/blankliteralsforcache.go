package sqltext

import "bytes"

// maskStopBytes are the bytes that AppendWithBlankLiterals must examine.
var maskStopBytes = func() (all [256]bool) {
	for _, c := range []byte(`0123456789'$&-/`) {
		all[c] = true
	}
	return all
}()

// AppendWithBlankLiterals appends text to dst, with standalone integers replaced by 0 and strings emptied. The result has the same tokens
// except for those values, however a server tokenizes it, and costs far less than a pass of a Lexer. To guarantee the same tokens, masking
// stops at the first comment, dollar quote or U&, and at a string that has a backslash or ends in an underscore. It also stops at the
// argument of current_setting. The rest is appended unchanged. The result is never longer than text.
func AppendWithBlankLiterals(dst, text []byte) []byte {
	from, counted, quotes := 0, 0, 0
scan:
	for at := 0; at < len(text); at++ {
		for at < len(text) && !maskStopBytes[text[at]] {
			at++
		}
		if at >= len(text)-1 {
			break
		}
		quotes, counted = quotes+bytes.Count(text[counted:at], []byte(`"`)), at
		if quotes%2 == 1 { // inside a quoted name
			continue
		}
		switch c, next := text[at], text[at+1]; {
		case c == '\'':
			n := bytes.IndexByte(text[at+1:], '\'')
			if n < 0 || text[at+n] == '_' || bytes.IndexByte(text[at+1:at+1+n], '\\') >= 0 || endsInCurrentSetting(text[:at]) { // _: see Lexer.skipString
				break scan
			}
			dst, from = append(dst, text[from:at+1]...), at+1+n
			at, counted = from, from
		case charClasses[c]&digit != 0:
			end := skipClass(text, at, digit)
			if at > 0 && bytes.IndexByte([]byte(" =(,"), text[at-1]) >= 0 && (end == len(text) || charClasses[text[end]]&inWord == 0) {
				dst, from = append(append(dst, text[from:at]...), '0'), end
			}
			at = end - 1
		case c == '$' && charClasses[next]&digit == 0, c == '&' && (next == '"' || next == '\''), c == '-' && next == '-', c == '/' && next == '*':
			break scan
		}
	}
	return append(dst, text[from:]...)
}

// endsInCurrentSetting reports whether a string literal may be the argument of current_setting, given the text that precedes the literal.
func endsInCurrentSetting(before []byte) bool {
	const word = "setting"
	end := len(before)
	for end > 0 && (charClasses[before[end-1]]&whitespace != 0 || before[end-1] == '(' || before[end-1] == '"' || before[end-1]|0x20 == 'e' || before[end-1]|0x20 == 'n') {
		end--
	}
	return end >= len(word) && equalsLower(before[end-len(word):end], word)
}
