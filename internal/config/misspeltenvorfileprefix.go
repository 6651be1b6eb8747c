package config

import (
	"regexp"
	"slices"
	"strings"
)

var (
	nearlyEnvReference  = regexp.MustCompile(`(?i)^\s*env\s*[:=]\s*[a-z_]\w*\s*$`)
	nearlyFileReference = regexp.MustCompile(`(?i)^\s*file\s*:\s*[\w./~-]+\s*$`)
)

// warnOfMisspeltReference warns of a value such as "ENV:NAME", in a setting that would resolve "env:NAME". The warning does not show
// the value, which may be a real password.
func (r *reader) warnOfMisspeltReference(value string, at []string) {
	key := at[len(at)-1]
	acceptsFile := slices.Contains(secretKeys, key)
	acceptsEnv := acceptsFile || slices.Contains(perProcessKeys[at[0]], key)
	switch {
	case strings.HasPrefix(value, "env:") || strings.HasPrefix(value, "file:"):
	case acceptsEnv && nearlyEnvReference.MatchString(value):
		r.warn(`looks like a variable, but is taken literally: write "env:NAME", with env in lower case and no spaces`, nil, at...)
	case acceptsFile && nearlyFileReference.MatchString(value):
		r.warn(`looks like the name of a file, but is taken literally: write "file:PATH", with file in lower case and no spaces`, nil, at...)
	}
}
