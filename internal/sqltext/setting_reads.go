package sqltext

import (
	"bytes"
	"iter"
)

// PostgreSQL cannot list custom settings such as app.tenant, so Fencepost must learn their names from the code that sets or reads them.
// This file finds the reads. It does not tokenize, so it finds them in dynamic SQL and in other languages too. A false find is harmless.

// ComputedSettingName stands in the result of AppendSettingsRead for a name that the text does not spell out.
const ComputedSettingName = "?"

const currentSetting = "current_setting"

const spaces = " \t\r\n"

// AppendSettingsRead appends a word and a space to dst for each custom setting that text reads with current_setting() or SHOW. The word is
// the name in lower case, or a parameter such as $1, or ComputedSettingName.
func AppendSettingsRead(dst, text []byte) []byte { return appendReads(dst, text, nil) }

// appendReads leaves out each call for which skips returns true, given the text before and after the function's name. skips may be nil.
func appendReads(dst, text []byte, skips func(before, after []byte) bool) []byte {
	if !containsFourLetters(text, "ting") && !containsFourLetters(text, "show") {
		return dst
	}
	for start, end := range words(text) {
		switch word, rest := text[start:end], text[end:]; {
		case equalsLower(word, "show"):
			dst, _ = appendCustomName(dst, bytes.TrimLeft(rest, spaces))
		case equalsLower(word, currentSetting) && (skips == nil || !skips(text[:start], rest)):
			dst = appendFirstArgument(dst, rest)
		}
	}
	return dst
}

// words iterates over the start and end of each word in text.
func words(text []byte) iter.Seq2[int, int] {
	return func(yield func(start, end int) bool) {
		for at := 0; at < len(text); at++ {
			start := at
			for at < len(text) && isSettingNameByte(text[at]) {
				at++
			}
			if at > start && !yield(start, at) {
				return
			}
		}
	}
}

// appendFirstArgument appends the word for the first argument of a call, given the text after the function's name.
func appendFirstArgument(dst, text []byte) []byte {
	argument, isCall := bytes.CutPrefix(bytes.TrimLeft(text, `"`+spaces), []byte("("))
	if !isCall {
		return dst
	}
	return appendArgument(dst, bytes.TrimLeft(argument, "("+spaces))
}

// appendArgument appends the word for the name of a setting with which text begins.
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
