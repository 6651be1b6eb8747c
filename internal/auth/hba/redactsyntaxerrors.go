package hba

import (
	"regexp"
	"strings"
)

// This file keeps passwords out of error messages about the file's syntax. An unquoted password may be split into several words, so a
// message must not repeat anything that follows the start of a password.

var (
	// passwordStart matches the text just before a password: ldapbindpasswd with its likely misspellings, or the user of a URL that has a
	// password.
	passwordStart = regexp.MustCompile(`(?i)((?:ldap|bind)\w*(?:pas|pw)\w*)|(://[^/:\s]*:)\S*@`)
	quotation     = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
)

// recordPasswordPosition remembers the text before the password, if the line has one. at is the line's file name and number.
func (r *reader) recordPasswordPosition(at, line string) {
	match := passwordStart.FindStringSubmatchIndex(line)
	if match == nil {
		return
	}
	if r.quotable == nil {
		r.quotable = map[string]string{}
	}
	endOfOption, endOfUser := match[3], match[5]
	r.quotable[at] = line[:max(endOfOption, endOfUser)]
}

func (r *reader) mayQuote(at, word string) bool {
	before, hasPassword := r.quotable[at]
	return !hasPassword || strings.Contains(before, word)
}

// redactPassword replaces each quoted word of an error message with "..." if the word may be part of a password. at is the file name and
// number of the line that the message is about.
func (r *reader) redactPassword(at, message string) string {
	safe := quotation.ReplaceAllStringFunc(message, func(quoted string) string {
		if r.mayQuote(at, quoted[1:len(quoted)-1]) {
			return quoted
		}
		return `"..."`
	})
	if safe == message {
		return message
	}
	return safe + " (the word is left out because it may belong to a password; a password with spaces or commas needs double quotes)"
}
