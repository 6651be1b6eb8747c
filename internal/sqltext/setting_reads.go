package sqltext

import "bytes"

// PostgreSQL cannot list custom settings such as app.tenant, so Fencepost must learn their names from the code that sets or reads them.
// This file finds the reads. It does not tokenize, so it finds them in dynamic SQL and in other languages too. A false find is harmless.

// ComputedSettingName stands in the result of AppendSettingsRead for a name that the text does not spell out.
const ComputedSettingName = "?"

const currentSetting = "current_setting"

// AppendSettingsRead appends a word and a space to dst for each custom setting that text reads with current_setting() or SHOW. The word is
// the name in lower case, or a parameter such as $1, or ComputedSettingName.
func AppendSettingsRead(dst, text []byte) []byte {
	if !containsFourLetters(text, "ting") && !containsFourLetters(text, "show") {
		return dst
	}
	for at := 0; at < len(text); at++ {
		end := at
		for end < len(text) && isSettingNameByte(text[end]) {
			end++
		}
		switch word, rest := text[at:end], text[end:]; {
		case equalsLower(word, "show"):
			dst, _ = appendCustomName(dst, bytes.TrimLeft(rest, " \t\r\n"))
		case equalsLower(word, currentSetting):
			if argument, isCall := bytes.CutPrefix(bytes.TrimLeft(rest, "\" \t\r\n"), []byte("(")); isCall {
				dst = appendArgument(dst, bytes.TrimLeft(argument, "( \t\r\n"))
			}
		}
		at = end
	}
	return dst
}

// appendArgument appends the word for the argument of current_setting with which text begins.
func appendArgument(dst, text []byte) []byte {
	if len(text) > 1 && text[0] == '$' && charClasses[text[1]]&digit != 0 {
		return append(append(dst, text[:skipClass(text, 1, digit)]...), ' ')
	}
	name, isString := cutOpeningQuote(text)
	if isString {
		found, rest := appendCustomName(dst, name)
		if next := bytes.TrimLeft(rest, "'\\ \t\r\n"); len(next) > 0 && bytes.IndexByte([]byte(",):$"), next[0]) >= 0 {
			return found
		}
	}
	return append(dst, ComputedSettingName+" "...)
}

// cutOpeningQuote returns what follows the opening quote of the string with which text begins. In dynamic SQL, that quote is doubled or
// escaped.
func cutOpeningQuote(text []byte) (rest []byte, isString bool) {
	if tag, isDollarQuote := bytes.CutPrefix(text, []byte("$")); isDollarQuote {
		_, rest, isString = bytes.Cut(tag[:min(len(tag), 4*MaxNameBytes)], []byte("$"))
		return rest, isString
	}
	text = bytes.TrimLeft(text, "Ee")
	rest = bytes.TrimLeft(text, `'\`)
	return rest, len(rest) < len(text)
}

// appendCustomName appends the name with which text begins, if it is that of a custom setting. It returns the text after the name too.
func appendCustomName(dst, text []byte) (_, rest []byte) {
	start := len(dst)
	for len(text) > 0 && (isSettingNameByte(text[0]) || text[0] == '.' || text[0] == '"') {
		if text[0] != '"' {
			dst = append(dst, lowerByte(text[0]))
		}
		text = text[1:]
	}
	if name := dst[start:]; !IsCustomSettingName(name) || string(name) == ReadsOption {
		return dst[:start], text
	}
	return append(dst, ' '), text
}

func isSettingNameByte(c byte) bool { return c|0x20-'a' < 26 || c-'0' < 10 || c == '_' }

// IsCustomSettingName reports whether name consists of two or more ASCII identifiers with dots between them.
func IsCustomSettingName(name []byte) bool {
	parts := 0
	for part := range bytes.SplitSeq(name, []byte(".")) {
		if len(part) == 0 || charClasses[part[0]]&digit != 0 {
			return false
		}
		for _, c := range part {
			if !isSettingNameByte(c) {
				return false
			}
		}
		parts++
	}
	return parts > 1 && len(name) <= 2*MaxNameBytes
}
