package pgbouncer

import (
	"regexp"
	"slices"
	"strings"

	"fencepost/internal/config"
)

// PgBouncer has comments only on lines of their own. After a value, it takes ; and # for more of the value, or refuses the file.

const commentRule = "a comment after a value is read as a part of it, as in PgBouncer. Move the comment (; or #) to a line of its own"

var (
	spacedComment = regexp.MustCompile(`(^|\s)[;#]`)
	// PgBouncer reads the numbers of a connection string with atoi, which stops at the first other character.
	numberWithComment = regexp.MustCompile(`^(-?\d+)[;#]`)
	numericKey        = regexp.MustCompile(`^(port|reserve_pool|server_lifetime)$|_(size|connections|timeout)$`)
)

// isFreeText reports whether ; and # are ordinary in the value of a key.
func isFreeText(key string) bool {
	return strings.HasSuffix(key, "_query") || strings.HasSuffix(key, "password") || key == "auth_ldap_options"
}

// noteComment deals with a value that may end in a comment, and returns the entry to go on with.
func (im *importer) noteComment(e entry) entry {
	if isFreeText(e.key) || !strings.ContainsAny(e.value, ";#") {
		return e
	}
	im.made.Causes = append(im.made.Causes, config.Problem{At: e.at, Key: e.key, Rule: commentRule})
	isParameterList := e.key == "ignore_startup_parameters" || e.key == "track_extra_parameters"
	if isParameterList || e.section == "pgbouncer" && spacedComment.MatchString(e.value) {
		im.note(e, commentRule)
	}
	if isParameterList { // PgBouncer starts with such a name, which matches no parameter.
		isNoName := func(name string) bool { return strings.ContainsAny(strings.TrimSpace(name), ";# \t") }
		e.value = strings.Join(slices.DeleteFunc(strings.Split(e.value, ","), isNoName), ",")
	}
	return e
}

// numberBeforeComment returns the value of a pair as PgBouncer reads it.
func numberBeforeComment(key, value string) string {
	if number := numberWithComment.FindStringSubmatch(value); number != nil && numericKey.MatchString(key) {
		return number[1]
	}
	return value
}
