package config

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file suggests the correct form of a line such as pool_mode = session, which is not TOML. A hint repeats the key only if it is one of
// Fencepost's settings. It repeats the value only if the value fits that key and cannot be a secret.

const listSyntaxHint = "a list needs brackets, quotes around each entry, and commas between them"

var (
	// assignmentParts splits a line into the key, the separator that is written in place of the equals sign, and the value.
	assignmentParts = regexp.MustCompile(`^(\w*)\s*([=:]*)\s*(.*)`)
	trailingComment = regexp.MustCompile(`(^|\s+)(#|;|//|--\s).*|[,;]$`)
	// safeToEchoPattern matches a value that a hint may repeat. It excludes the special characters of a connection string, and of SQL with
	// a literal.
	safeToEchoPattern = regexp.MustCompile(`^[\w .,:/\\*-]{1,80}$`)
)

// assignmentHint returns advice for an invalid line that is meant as a key with its value. header is the header of the section that
// contains the line.
func assignmentHint(line, header string) string {
	parts := assignmentParts.FindStringSubmatch(line)
	sign, written := parts[2], trailingComment.ReplaceAllString(parts[3], "")
	all := slices.Concat(fencepostSettings, shardSettings, databaseSettings, userSettings, fleetSettings, peerSettings)
	s, isKnown := settingNamed(parts[1], all)
	section := strings.Trim(header, "[]")
	switch {
	case mainKeys[section] != "" && (!isKnown || strings.Contains(written, "=")):
		return "this is PgBouncer's form of an entry: write a section [" + section + ".NAME] with " + mainKeys[section] + " below it"
	case !isKnown:
		key, _, _ := strings.Cut(line, "=")
		return `a line must be a setting such as key = "text", a [section] or a # comment` + DidYouMean(strings.TrimSpace(key), keysOf(all))
	case strings.HasPrefix(written, "env:"):
		return "the name of a variable needs quotes: write " + s.key + ` = "env:NAME"`
	}
	cause := syntaxHintForType(s.goType)
	if sign != "=" {
		cause = "a key and its value need one = between them"
	} else if parts[3] == "" {
		cause = "the value is missing"
	}
	return cause + ": write " + correctedLine(s, written)
}

// syntaxHintForType says how TOML writes a value of this type.
func syntaxHintForType(goType reflect.Type) string {
	switch reflect.Zero(goType).Interface().(type) {
	case bool, Optional[bool]:
		return "a boolean is true or false"
	case int, int64, uint64, float64, Optional[int]:
		return "a number has only digits, and no unit"
	case time.Duration, Optional[time.Duration]:
		return "a duration needs quotes and a unit"
	case []string, []Host, []Source, Command:
		return listSyntaxHint
	}
	return "text needs one pair of quotes"
}

// correctedLine returns a valid line for setting s. It has the value that the user seems to have meant, or else an example.
func correctedLine(s setting, written string) string {
	bare := strings.TrimSpace(strings.NewReplacer(`"`, "", "'", "", "`", "", "[", "", "]", "").Replace(curlyQuotes.Replace(written)))
	if value, ok := guessIntendedValue(s, bare); ok {
		return s.key + " = " + writtenValue(value)
	}
	field := reflect.New(s.goType).Elem()
	switch field.Interface().(type) {
	case string, Secret:
		return s.key + ` = "...", or '...' if the text has a double quote or a backslash`
	case []string:
		return s.key + ` = ["...", "..."]`
	}
	setText(field, s, cmp.Or(s.example, s.def)) // A test tries the example of every setting.
	return fmt.Sprintf("for example %s = %s", s.key, literal(field.Interface()))
}

// guessIntendedValue returns the first interpretation of a text that the setting accepts. The text is the user's value without its quotes
// and brackets. It returns false if there is none, or if the text or the setting may hold a secret.
func guessIntendedValue(s setting, bare string) (any, bool) {
	if !safeToEchoPattern.MatchString(bare) || strings.Contains(bare, "://") {
		return nil, false
	}
	field := reflect.New(s.goType).Elem()
	_, isChoice := field.Addr().Interface().(choice)
	if looksSecret(bare) && !isChoice {
		return nil, false
	}
	list, _ := asWritten(reflect.TypeFor[[]string](), bare).([]any)
	switch field.Interface().(type) {
	case Secret, []Source, Command:
		return nil, false
	case []Host:
		isWrong := func(addr any) bool {
			_, rule := parseHost(addr)
			return rule != ""
		}
		return list, !slices.ContainsFunc(list, isWrong)
	}
	readings := []any{bare, list}
	if number, err := strconv.ParseInt(bare, 10, 64); err == nil {
		readings = append(readings, number)
	}
	if value, ok := parseBoolWord(bare); ok {
		readings = append(readings, value)
	}
	for _, value := range readings {
		if setValue(field, s, value) == "" {
			return value, true
		}
	}
	return nil, false
}

// secretWords are substrings that make a value look like a secret, which must not appear in a message.
var secretWords = []string{"pass", "pwd", "secret", "scram", "md5"}

func looksSecret(text string) bool {
	text = strings.ToLower(text)
	return slices.ContainsFunc(secretWords, func(word string) bool { return strings.Contains(text, word) })
}
