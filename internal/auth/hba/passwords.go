package hba

import (
	"regexp"
	"strings"
)

// This file keeps passwords out of the messages about mistakes. A password that lacks its quotes falls apart into several words, so
// nothing after its start may be quoted.

var (
	// passwordStart matches ldapbindpasswd with its likely misspellings, and the user of a URL that has a password.
	passwordStart = regexp.MustCompile(`(?i)((?:ldap|bind)\w*(?:pas|pw)\w*)|(://[^/:\s]*:)\S*@`)
	quotation     = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
)

func (r *reader) notePassword(at, line string) {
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

// withoutPassword empties the quotations in a message that may be a part of a password.
func (r *reader) withoutPassword(at, message string) string {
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
