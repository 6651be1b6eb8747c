package sqltext

import "bytes"

// AppendGist appends a text with a 0 for each whole number that stands alone. Texts with one gist have the same shapes, so it is a key under
// which those can be remembered, at a small part of their cost. It is no shape itself: strings and comments stay.
func AppendGist(dst, text []byte) []byte {
	if bytes.IndexByte(text, '"') >= 0 { // the number may be a part of a name
		return append(dst, text...)
	}
	from := 0
	for at := 1; at < len(text); at++ {
		if text[at]-'0' > 9 {
			continue
		}
		end := over(text, at, digit)
		if before := text[at-1]; (before == ' ' || before == '=' || before == '(' || before == ',') && (end == len(text) || traits[text[end]]&inWord == 0) {
			dst, from = append(append(dst, text[from:at]...), '0'), end
		}
		at = end
	}
	return append(dst, text[from:]...)
}
