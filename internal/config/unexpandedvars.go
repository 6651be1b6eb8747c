package config

import (
	"regexp"
	"slices"
	"strings"
)

// This file warns of values that look like a reference to a variable or a file, but are taken literally. No warning shows the value, which
// may be a real password.

var (
	// shellVariable matches a shell's variable syntax. It matches $NAME only in capitals and as the whole value, because many passwords
	// contain a dollar sign.
	shellVariable = regexp.MustCompile(`\$\{[A-Za-z_]\w*(:?[-?].*)?\}|^\$\(?[A-Z_][A-Z0-9_]*\)?$`)
	// envReference matches "env:NAME" at the start of a value, and also as the value of an option, as in auth_ldap_options.
	envReference = regexp.MustCompile(`(^|="?)env:[A-Za-z_]`)

	variableName = regexp.MustCompile(`\w+`)
)

// secretKeys are the settings whose values resolveSecrets reads.
var secretKeys = []string{"password", "monitor_password", "admin_http_password", "secret_key", "secret"}

const literalSecretRule = "the password looks like the name of a variable or a file, but is taken literally here"

// looksLikeReference reports whether a password looks like a reference to a variable or a file. It is for places that take every password
// literally, such as auth_file.
func looksLikeReference(password string) bool {
	return shellVariable.MatchString(password) || envReference.MatchString(password) || strings.HasPrefix(password, "file:")
}

// warnOfReferenceLikePassword records a warning for a password that looks like a reference to a variable or a file. A text such as
// $TR0NG_PW may well be the real password, if no variable of that name is set. It then gets only advice, because a warning fails "fencepost
// check --strict".
func (r *reader) warnOfReferenceLikePassword(password, rule string, path ...string) {
	variable := shellVariable.FindString(password)
	_, isSet := lookupEnv(variableName.FindString(variable))
	isAllInBrackets := variable == password && strings.ContainsAny(variable, "{(")
	if variable == "" || isSet || isAllInBrackets {
		r.warn(rule, nil, path...)
		return
	}
	r.advice = append(r.advice, newProblem(rule, nil, path))
}

// warnOfUnexpandedVariables warns of each string in a setting's value that looks like a variable but is taken literally. It descends into
// lists and tables.
func (r *reader) warnOfUnexpandedVariables(raw any, at []string) {
	switch value := raw.(type) {
	case []any:
		for _, element := range value {
			r.warnOfUnexpandedVariables(element, at)
		}
	case []map[string]any:
		for _, table := range value {
			r.warnOfUnexpandedVariables(table, at)
		}
	case map[string]any:
		for key, element := range value {
			r.warnOfUnexpandedVariables(element, append(slices.Clone(at), key))
		}
	case string:
		r.warnOfMisspeltReference(value, at)
		key := at[len(at)-1]
		acceptsEnv := slices.Contains(secretKeys, key) || slices.Contains(perProcessKeys[at[0]], key)
		isUnexpanded := shellVariable.MatchString(value)
		const writeEnv = `looks like a variable, but is taken literally: write "env:NAME" to read the environment`
		switch {
		case strings.HasSuffix(key, "_command"): // The program may resolve the variable, as a shell and openssl do.
		case slices.Contains(secretKeys, key) && isUnexpanded:
			r.warnOfReferenceLikePassword(value, writeEnv, at...)
		case acceptsEnv && isUnexpanded:
			r.warn(writeEnv, nil, at...)
		case !acceptsEnv && (isUnexpanded || envReference.MatchString(value)):
			r.warn("looks like a variable, but is taken literally: this setting cannot read the environment", nil, at...)
		}
	}
}
