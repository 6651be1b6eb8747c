// Package safetext makes a text that a client or a server has chosen safe to show. Such a text must not control a terminal, begin a line
// of its own in the log, or reverse the words around it. The log, the console and the pages apply it to all that they write.
// The package is pure.
package safetext

import (
	"strings"
	"unicode"
)

// IsUnsafe reports whether a character acts instead of showing: C0 and C1 controls, bidirectional marks, line separators and other
// invisible ones. The two joiners are safe, and Persian and Indic names need them.
func IsUnsafe(r rune) bool { return !unicode.IsGraphic(r) && !unicode.Is(unicode.Join_Control, r) }

// Line replaces each unsafe character by a space, and each byte that is not UTF-8 by U+FFFD.
func Line(text string) string { return replaceUnsafe(text, "") }

// Lines is Line for a whole document, whose line feeds and tabs stay.
func Lines(text string) string { return replaceUnsafe(text, "\n\t") }

// Bytes is Lines for a buffer. It returns plain ASCII as it is, without a copy.
func Bytes(text []byte) []byte {
	for _, c := range text {
		if c > '~' || c < ' ' && c != '\n' {
			return []byte(Lines(string(text)))
		}
	}
	return text
}

func replaceUnsafe(text, except string) string {
	return strings.Map(func(r rune) rune {
		if IsUnsafe(r) && !strings.ContainsRune(except, r) {
			return ' '
		}
		return r
	}, text)
}
