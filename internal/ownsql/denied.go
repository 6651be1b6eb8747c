package ownsql

import (
	"regexp"
	"strings"
)

var identifier = regexp.MustCompile(`[a-z0-9_]+`)

// DeniedFunction returns the function that a server's error 42501 is about, or "" if sql does not call it with its schema. The error
// has no field for that, but the function's name is in every translation of its message.
func DeniedFunction(sql, message string) string {
	for _, word := range identifier.FindAllString(message, -1) {
		if strings.Contains(sql, "pg_catalog."+word+"(") {
			return word
		}
	}
	return ""
}

// GrantHint says how to restore a function that Fencepost cannot do without.
func GrantHint(function string) string {
	if function == "current_setting" { // GRANT needs the arguments of an overloaded function.
		function = "current_setting(text), current_setting(text, boolean)"
	}
	return "Fencepost needs this function. As a superuser in that database, run GRANT EXECUTE ON FUNCTION " + function + " TO the role."
}
