// Package safetext makes text that a client or a server has chosen safe to display. Such text must not control a terminal, begin a line of
// its own in the log, or reverse the words around it. The log, the console and the web pages pass everything that they write through this
// package. The package is pure.
package safetext

import (
	"strings"
	"unicode"
)

// IsUnsafe reports whether a character has an effect instead of being displayed. That covers C0 and C1 controls, bidirectional marks, line
// separators and other invisible characters. The zero-width joiner and non-joiner count as safe, because Persian and Indic names need them.
func IsUnsafe(r rune) bool { return !unicode.IsGraphic(r) && !unicode.Is(unicode.Join_Control, r) }

// SanitizeLine replaces each unsafe character by a space, and each byte that is not UTF-8 by U+FFFD.
func SanitizeLine(text string) string { return replaceUnsafe(text, "") }

// SanitizeLines is like SanitizeLine, but for a whole document: it keeps line feeds and tabs.
func SanitizeLines(text string) string { return replaceUnsafe(text, "\n\t") }

// SanitizeBytes is like SanitizeLines, but for a byte slice. If text has only printable ASCII and line feeds, it is returned without a
// copy.
func SanitizeBytes(text []byte) []byte {
	for _, c := range text {
		if c > '~' || c < ' ' && c != '\n' {
			return []byte(SanitizeLines(string(text)))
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
