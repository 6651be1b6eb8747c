package pgbouncer

import (
	"regexp"
	"slices"
	"strings"

	"fencepost/internal/config"
)

// PgBouncer allows comments only on lines of their own. After a value, it treats ; and # as part of the value, or rejects the file.

const inlineCommentWarning = "a comment after a value is read as a part of it, as in PgBouncer. Move the comment (; or #) to a line of its own"

var (
	spacedComment = regexp.MustCompile(`(^|\s)[;#]`)
	// numberWithComment matches a number that a comment follows directly. PgBouncer reads the numbers of a connection string with atoi,
	// which stops at the first character that is not a digit.
	numberWithComment = regexp.MustCompile(`^(-?\d+)[;#]`)
	numericKey        = regexp.MustCompile(`^(port|reserve_pool|server_lifetime)$|_(size|connections|timeout)$`)
)

// isFreeText reports whether ; and # are ordinary characters in the value of a key, as in SQL or a password.
func isFreeText(key string) bool {
	return strings.HasSuffix(key, "_query") || strings.HasSuffix(key, "password") || key == "auth_ldap_options"
}

// handleInlineComment checks whether a value may end in a comment. If so, it records the comment as a possible cause of problems on that
// line, and may warn. It returns the entry to use. Only a list of parameter names is changed: it loses the elements that cannot be names.
func (im *importer) handleInlineComment(e entry) entry {
	if isFreeText(e.key) || !strings.ContainsAny(e.value, ";#") {
		return e
	}
	im.translation.Causes = append(im.translation.Causes, config.Problem{At: e.at, Key: e.key, Rule: inlineCommentWarning})
	isParameterList := e.key == "ignore_startup_parameters" || e.key == "track_extra_parameters"
	if isParameterList || e.section == "pgbouncer" && spacedComment.MatchString(e.value) {
		im.addWarning(e, inlineCommentWarning)
	}
	if isParameterList { // PgBouncer starts despite a name with a comment in it, which matches no parameter.
		isNoName := func(name string) bool { return strings.ContainsAny(strings.TrimSpace(name), ";# \t") }
		e.value = strings.Join(slices.DeleteFunc(strings.Split(e.value, ","), isNoName), ",")
	}
	return e
}

// numberBeforeComment returns the value of a key=value pair as PgBouncer reads it. If the key is numeric, a comment directly after the
// number is cut off.
func numberBeforeComment(key, value string) string {
	if number := numberWithComment.FindStringSubmatch(value); number != nil && numericKey.MatchString(key) {
		return number[1]
	}
	return value
}
