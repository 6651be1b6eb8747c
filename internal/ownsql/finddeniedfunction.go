package ownsql

import (
	"regexp"
	"strings"
)

var identifierPattern = regexp.MustCompile(`[a-z0-9_]+`)

// DeniedFunction returns the name of the function that a server's error 42501 (insufficient privilege) is about. It returns "" unless sql
// calls that function with the schema pg_catalog. The error has no field for the function, but every translation of its message contains
// the name.
func DeniedFunction(sql, message string) string {
	for _, word := range identifierPattern.FindAllString(message, -1) {
		if strings.Contains(sql, "pg_catalog."+word+"(") {
			return word
		}
	}
	return ""
}

// GrantHint returns a hint on how to grant EXECUTE on a function that Fencepost cannot do without.
func GrantHint(function string) string {
	if function == "current_setting" { // GRANT needs the arguments of an overloaded function.
		function = "current_setting(text), current_setting(text, boolean)"
	}
	return "Fencepost needs this function. As a superuser in that database, run GRANT EXECUTE ON FUNCTION " + function + " TO the role."
}
