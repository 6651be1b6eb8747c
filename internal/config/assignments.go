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

// This file says what to write for a line such as pool_mode = session, which is not TOML. It repeats a key only if that is one of ours,
// and a value only if it fits that key and cannot be a secret.

const listCause = "a list needs brackets, quotes around each entry, and commas between them"

var (
	// assignmentParts finds the key, what stands in the place of the equals sign, and the value.
	assignmentParts = regexp.MustCompile(`^(\w*)\s*([=:]*)\s*(.*)`)
	finalComment    = regexp.MustCompile(`(^|\s+)(#|;|//|--\s).*|[,;]$`)
	// plainText has none of the characters of a connection string, or of SQL with a literal.
	plainText = regexp.MustCompile(`^[\w .,:/\\*-]{1,80}$`)
)

// assignmentRule is for a line that is meant as a key with its value. header is that of the section in which it stands.
func assignmentRule(line, header string) string {
	parts := assignmentParts.FindStringSubmatch(line)
	sign, written := parts[2], finalComment.ReplaceAllString(parts[3], "")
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
	cause := causeFor(s.goType)
	if sign != "=" {
		cause = "a key and its value need one = between them"
	} else if parts[3] == "" {
		cause = "the value is missing"
	}
	return cause + ": write " + correctedLine(s, written)
}

// causeFor says how TOML writes a value of this type.
func causeFor(goType reflect.Type) string {
	switch reflect.Zero(goType).Interface().(type) {
	case bool, Optional[bool]:
		return "a boolean is true or false"
	case int, int64, uint64, float64, Optional[int]:
		return "a number has only digits, and no unit"
	case time.Duration, Optional[time.Duration]:
		return "a duration needs quotes and a unit"
	case []string, []Host, []Source, Command:
		return listCause
	}
	return "text needs one pair of quotes"
}

// correctedLine has the value that was meant, or else an example.
func correctedLine(s setting, written string) string {
	bare := strings.TrimSpace(strings.NewReplacer(`"`, "", "'", "", "`", "", "[", "", "]", "").Replace(curlyQuotes.Replace(written)))
	if value, ok := valueMeant(s, bare); ok {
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

// valueMeant returns the first reading of a text that the setting accepts. It reports false if there is none, or if it may be a secret.
func valueMeant(s setting, bare string) (any, bool) {
	if !plainText.MatchString(bare) || strings.Contains(bare, "://") {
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
	if value, ok := truth(bare); ok {
		readings = append(readings, value)
	}
	for _, value := range readings {
		if setValue(field, s, value) == "" {
			return value, true
		}
	}
	return nil, false
}

// secretWords mark a value that must not get into a message.
var secretWords = []string{"pass", "pwd", "secret", "scram", "md5"}

func looksSecret(text string) bool {
	text = strings.ToLower(text)
	return slices.ContainsFunc(secretWords, func(word string) bool { return strings.Contains(text, word) })
}
