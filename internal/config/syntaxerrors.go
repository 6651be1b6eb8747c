package config

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/BurntSushi/toml"

	"fencepost/internal/safetext"
	"fencepost/internal/textfile"
)

// This file explains why a text is not valid TOML. The TOML library's messages are never shown. They describe its grammar instead of the
// user's mistake, and they quote the file, which contains passwords.

const notTOML = "not valid TOML: "

// syntaxProblem turns the TOML library's error for a text that is not valid TOML into a Problem.
func syntaxProblem(data []byte, err error) Problem {
	failed, ok := errors.AsType[toml.ParseError](err)
	if !ok {
		return Problem{Rule: "not valid TOML"}
	}
	lines := strings.SplitAfter(string(data), "\n")
	stop := min(max(failed.Position.Line, 1), len(lines)) - 1 // the index of the line in which the library gave up
	start := statementStart(lines, stop)
	stop = max(stop, start)
	for i := start; i <= stop; i++ {
		if err := textfile.CheckLine([]byte(lines[i])); err != nil {
			return Problem{Rule: notTOML + err.Error(), Line: i + 1}
		}
	}
	first := strings.TrimSpace(lines[start])
	isHeader := strings.HasPrefix(first, "[")
	if beginsWithValidStatement(lines[start:]) {
		return Problem{Rule: duplicateKeyHint(failed.Message, isHeader), Line: start + 1}
	}
	if rule := characterTypoHint(lines[start:]); rule != "" {
		return Problem{Rule: notTOML + rule, Line: stop + 1}
	}
	isLongList := stop > start && listStart.MatchString(first)
	switch {
	case isHeader:
		return Problem{Rule: notTOML + sectionHeaderHint(first), Line: start + 1}
	case listStart.MatchString(first) && isListUnclosed(lines[start:]):
		return Problem{Rule: notTOML + "the list that begins here is not closed: end it with ]", Line: start + 1}
	case isLongList:
		return Problem{Rule: notTOML + listSyntaxHint, Line: stop + 1}
	}
	return Problem{Rule: notTOML + assignmentHint(first, lastHeader(lines[:start])), Line: start + 1}
}

// statementStart returns the index of the line in which the faulty statement begins. Everything above that line is valid.
func statementStart(lines []string, stop int) int {
	// At the end of a file without a final newline, the library names the line before the fault.
	for start := min(stop+1, len(lines)-1); start >= max(stop-maxStatementLines, 0); start-- {
		if _, err := toml.Decode(strings.Join(lines[:start], ""), new(map[string]any)); err == nil {
			return start
		}
	}
	return stop
}

// beginsWithValidStatement reports whether the lines begin with a statement that is valid by itself.
func beginsWithValidStatement(lines []string) bool {
	statement, _ := decodeFirstStatement("", lines)
	return statement != nil
}

// duplicateKeyHint returns the explanation for a statement that conflicts with an earlier statement. message is the TOML library's error
// message.
func duplicateKeyHint(message string, isHeader bool) string {
	key, isTwice := strings.CutSuffix(strings.TrimPrefix(message, "Key '"), "' has already been defined.")
	switch {
	case !isTwice || strings.ContainsFunc(key, safetext.IsUnsafe):
		return "the file already has a key or section of this name: keep only one of them"
	case isHeader:
		return "duplicate section [" + key + "]: move these keys to the first one"
	}
	return "duplicate key " + key + ": keep only one of its values"
}

var (
	nonTOMLComment    = regexp.MustCompile(`(^|\s)(;|//|--)`)
	trailingSeparator = regexp.MustCompile(`[,;]\s*$`)
	curlyQuotes       = strings.NewReplacer("“", `"`, "”", `"`, "„", `"`, "‘", "'", "’", "'", "‚", "'")
)

// characterTypos lists common typos, each with a function that repairs it in a line. A typo is taken as the cause of a syntax error if its
// repair makes the statement valid.
var characterTypos = []struct {
	rule   string
	repair func(line string) string
}{
	{"this line is in another encoding: save the file as UTF-8", func(line string) string { return strings.ToValidUTF8(line, "?") }},
	{"this line has an invisible character, such as a non-breaking space: type the line again", withPlainSpaces},
	{"a comment begins with #, and not with ;, // or --", func(line string) string { return nonTOMLComment.ReplaceAllString(line, " #") }},
	{"remove the comma or semicolon at the end of the line", func(line string) string { return trailingSeparator.ReplaceAllString(line, "\n") }},
	{`this line has curly quotes, as a word processor makes them: write straight ones, "..."`, curlyQuotes.Replace},
	{"a backslash between double quotes begins an escape: use single quotes, '...'", strings.NewReplacer(`\`, `\\`).Replace},
}

// characterTypoHint returns the rule of the first entry of characterTypos whose repair makes the first statement in lines valid, or "".
func characterTypoHint(lines []string) string {
	for _, slip := range characterTypos {
		var repaired []string
		for _, line := range lines[:min(len(lines), maxStatementLines)] {
			repaired = append(repaired, slip.repair(line))
		}
		if beginsWithValidStatement(repaired) {
			return slip.rule
		}
	}
	return ""
}

func withPlainSpaces(line string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) || r == '\n' {
			return r
		}
		return ' '
	}, line)
}

var (
	listStart     = regexp.MustCompile(`^[\w.-]+\s*=\s*\[`)
	nextStatement = regexp.MustCompile(`^\s*(\[|[\w.-]+\s*=)`)
)

// isListUnclosed reports whether the list that begins in lines[0] has no closing bracket before the next statement.
func isListUnclosed(lines []string) bool {
	for i, line := range lines {
		if i > 0 && nextStatement.MatchString(line) {
			break
		}
		if strings.Contains(line, "]") {
			return false
		}
	}
	return true
}

// lastHeader returns the last section header in lines, or "" if there is none.
func lastHeader(lines []string) string {
	for _, line := range slices.Backward(lines) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			return line
		}
	}
	return ""
}

// headerParts captures three parts of a section header: the section, the name after it, and the text after the closing bracket.
var headerParts = regexp.MustCompile(`^\[+\s*(\w*)[\s.:]*([^\]]*)\]*\s*(.*)`)

// sectionHeaderHint returns the explanation for an invalid line that begins with a bracket.
func sectionHeaderHint(line string) string {
	parts := headerParts.FindStringSubmatch(line)
	section, name, after := parts[1], strings.Trim(curlyQuotes.Replace(parts[2]), ` "'`), parts[3]
	_, takesName := mainKeys[section]
	switch {
	case !slices.Contains(sections, section):
		return "this is no header of a section; " + knownSections
	case beginsWithValidStatement([]string{strings.TrimSuffix(line, after)}):
		return "the header of a section needs a line of its own, and a comment after it begins with #"
	case !takesName:
		return "the header is incomplete or has too much in it: write [" + section + "]"
	case name == "" || strings.Contains(name, "=") || strings.ContainsFunc(name, safetext.IsUnsafe):
		name = "NAME"
	}
	header := "[" + toml.Key{section, name}.String() + "]"
	if strings.Contains(header, `"`) {
		return "a name needs quotes unless it has only a to z, digits, - and _: write " + header
	}
	return "a header has a dot before the name, and a bracket at each end: write " + header
}
