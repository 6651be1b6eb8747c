package config

import (
	"regexp"
	"slices"
	"strings"
)

// This file warns of values that look like a reference and are not resolved. No warning shows the value, which may be a real password.

var (
	// shellVariable takes $NAME only in capitals and as the whole value, because many passwords have a dollar sign.
	shellVariable = regexp.MustCompile(`\$\{[A-Za-z_]\w*(:?[-?].*)?\}|^\$\(?[A-Z_][A-Z0-9_]*\)?$`)
	// envReference also finds the value of an option, as in auth_ldap_options.
	envReference = regexp.MustCompile(`(^|="?)env:[A-Za-z_]`)

	variableName = regexp.MustCompile(`\w+`)
)

// secretKeys are the settings whose values resolveSecrets reads.
var secretKeys = []string{"password", "monitor_password", "admin_http_password", "secret_key", "secret"}

const literalSecretRule = "the password looks like the name of a variable or a file, but is taken literally here"

// looksLikeReference is for a password in a place that resolves nothing.
func looksLikeReference(password string) bool {
	return shellVariable.MatchString(password) || envReference.MatchString(password) || strings.HasPrefix(password, "file:")
}

// warnOfPassword is warn for a password that looks like a reference. If it may well be the real password, such as $TR0NG_PW, the
// remark is only advice, because a warning fails check --strict.
func (r *reader) warnOfPassword(password, rule string, path ...string) {
	variable := shellVariable.FindString(password)
	_, isSet := lookupEnv(variableName.FindString(variable))
	isAllInBrackets := variable == password && strings.ContainsAny(variable, "{(")
	if variable == "" || isSet || isAllInBrackets {
		r.warn(rule, nil, path...)
		return
	}
	r.advice = append(r.advice, newProblem(rule, nil, path))
}

// warnOfLiterals checks every string in the value of a setting.
func (r *reader) warnOfLiterals(raw any, at []string) {
	switch value := raw.(type) {
	case []any:
		for _, element := range value {
			r.warnOfLiterals(element, at)
		}
	case []map[string]any:
		for _, table := range value {
			r.warnOfLiterals(table, at)
		}
	case map[string]any:
		for key, element := range value {
			r.warnOfLiterals(element, append(slices.Clone(at), key))
		}
	case string:
		r.warnOfMisspeltReference(value, at)
		key := at[len(at)-1]
		acceptsEnv := slices.Contains(secretKeys, key) || slices.Contains(ownKeys[at[0]], key)
		isUnexpanded := shellVariable.MatchString(value)
		const writeEnv = `looks like a variable, but is taken literally: write "env:NAME" to read the environment`
		switch {
		case strings.HasSuffix(key, "_command"): // The program may resolve it, as a shell and openssl do.
		case slices.Contains(secretKeys, key) && isUnexpanded:
			r.warnOfPassword(value, writeEnv, at...)
		case acceptsEnv && isUnexpanded:
			r.warn(writeEnv, nil, at...)
		case !acceptsEnv && (isUnexpanded || envReference.MatchString(value)):
			r.warn("looks like a variable, but is taken literally: this setting cannot read the environment", nil, at...)
		}
	}
}
