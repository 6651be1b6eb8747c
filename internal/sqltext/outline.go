package sqltext

import "bytes"

// notable are the bytes at which AppendOutline looks.
var notable = func() (all [256]bool) {
	for _, c := range []byte(`0123456789'$&-/`) {
		all[c] = true
	}
	return all
}()

// AppendOutline appends a text with a 0 for each whole number that stands alone, and with empty strings. It has the same tokens but for these
// values, however a server reads it, at a small part of a Lexer's cost. For that it stays as it is from the first comment, dollar quote, U&
// and string with a backslash on, and from the argument of a current_setting. It is never longer than the text.
func AppendOutline(dst, text []byte) []byte {
	from, counted, quotes := 0, 0, 0
scan:
	for at := 0; at < len(text); at++ {
		for at < len(text) && !notable[text[at]] {
			at++
		}
		if at >= len(text)-1 {
			break
		}
		if quotes, counted = quotes+bytes.Count(text[counted:at], []byte(`"`)), at; quotes%2 == 1 { // within a name
			continue
		}
		switch c, next := text[at], text[at+1]; {
		case c == '\'':
			n := bytes.IndexByte(text[at+1:], '\'')
			if n < 0 || text[at+n] == '_' || bytes.IndexByte(text[at+1:at+1+n], '\\') >= 0 || namesSetting(text[:at]) { // _: see Lexer.string
				break scan
			}
			dst, from = append(dst, text[from:at+1]...), at+1+n
			at, counted = from, from
		case traits[c]&digit != 0:
			end := over(text, at, digit)
			if at > 0 && bytes.IndexByte([]byte(" =(,"), text[at-1]) >= 0 && (end == len(text) || traits[text[end]]&inWord == 0) {
				dst, from = append(append(dst, text[from:at]...), '0'), end
			}
			at = end - 1
		case c == '$' && traits[next]&digit == 0, c == '&' && (next == '"' || next == '\''), c == '-' && next == '-', c == '/' && next == '*':
			break scan
		}
	}
	return append(dst, text[from:]...)
}

// namesSetting reports whether a string behind a text may be the argument of current_setting.
func namesSetting(before []byte) bool {
	const word = "setting"
	end := len(before)
	for end > 0 && (traits[before[end-1]]&white != 0 || before[end-1] == '(' || before[end-1] == '"' || before[end-1]|0x20 == 'e' || before[end-1]|0x20 == 'n') {
		end--
	}
	return end >= len(word) && is(before[end-len(word):end], word)
}
