package pgbouncer

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"fencepost/internal/config"
	"fencepost/internal/textfile"
)

// entry is one setting of a file.
type entry struct {
	at           string // file:line
	section, key string
	value        string
}

// maxIncludes bounds how deep files include others, as in PgBouncer: one that includes itself ends there.
const maxIncludes = 10

// readINI returns the settings of a file and of those it includes (%include, relative to the working directory, as
// PgBouncer has it), in order; of a key that is there twice the last. The error names file and line.
func readINI(path string, o importOptions) (entries []entry, err error) {
	r := iniReader{importOptions: o}
	if err := r.file(path, 0); err != nil {
		return nil, err
	}
	last := map[[2]string]int{}
	for i, e := range r.entries {
		last[[2]string{e.section, e.key}] = i
	}
	kept := r.entries[:0]
	for i, e := range r.entries {
		if last[[2]string{e.section, e.key}] == i {
			kept = append(kept, e)
		}
	}
	return kept, nil
}

type iniReader struct {
	importOptions
	section string
	entries []entry
}

func (r *iniReader) file(path string, depth int) error {
	if depth > maxIncludes {
		return fmt.Errorf("%s: files include each other more than %d deep", path, maxIncludes)
	}
	data, err := readText(path)
	if err != nil {
		return err
	}
	for i, line := range strings.Split(string(data), "\n") {
		at := fmt.Sprintf("%s:%d", filepath.Base(path), i+1)
		if err := textfile.CheckLine([]byte(line)); err != nil && (!r.isForConsole || mayHideAddress(line)) {
			return fmt.Errorf("%s: %w", at, err)
		}
		line = strings.TrimSpace(line)
		switch {
		case line == "" || line[0] == ';' || line[0] == '#':
			continue
		case strings.HasPrefix(line, "%include"):
			if err := r.include(at, strings.TrimSpace(strings.TrimPrefix(line, "%include")), depth+1); err != nil {
				return err
			}
			continue
		case line[0] == '[' && strings.HasSuffix(line, "]"):
			r.section = line[1 : len(line)-1]
			continue
		case commentedSection.MatchString(line):
			r.section, _, _ = strings.Cut(line[1:], "]")
			continue
		}
		key, rest, err := cutKey(line)
		if err != nil && r.isForConsole && !config.MentionsListenKey(line) {
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", at, err)
		}
		r.entries = append(r.entries, entry{at, r.section, key, rest})
	}
	return nil
}

// readText returns the text of a file, whose lines are not checked yet. It does not use root's cache, because a reload must fail rather
// than apply an old copy of the settings.
func readText(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := textfile.ToUTF8(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// mayHideAddress reports whether a line that textfile.CheckLine refuses could say where the process listens. A line with zero bytes is
// probably UTF-16, in which no key can be recognized.
func mayHideAddress(line string) bool {
	return config.MentionsListenKey(line) || strings.Contains(line, "%include") || strings.ContainsRune(line, 0)
}

func (r *iniReader) include(at, path string, depth int) error {
	mayHaveAddress := r.section == "" || r.section == "pgbouncer"
	err := r.file(path, depth)
	switch {
	case !errors.Is(err, os.ErrNotExist):
		return err
	case r.isForConsole && !mayHaveAddress:
		return nil
	case spacedComment.MatchString(path):
		return fmt.Errorf("%s: %%include: %s", at, inlineCommentWarning)
	}
	return fmt.Errorf("%s: %w", at, err)
}

var commentedSection = regexp.MustCompile(`^\[\w+\]\s*[;#]`)

var errNoSetting = errors.New("is neither a section, nor a comment, nor a setting (key = value)")

// cutKey splits key = value; a key may stand in double quotes, in which two are one.
func cutKey(line string) (key, value string, err error) {
	if line[0] != '"' {
		key, value, ok := strings.Cut(line, "=")
		if key = strings.TrimSpace(key); !ok || key == "" {
			return "", "", errNoSetting
		}
		return key, strings.TrimSpace(value), nil
	}
	key, rest, ok := unquote(line, '"')
	rest, equals := strings.CutPrefix(strings.TrimSpace(rest), "=")
	if !ok || !equals {
		return "", "", errNoSetting
	}
	return key, strings.TrimSpace(rest), nil
}

// unquote takes a text in quotes off the beginning of s, in which two quotes are one.
func unquote(s string, quote byte) (text, rest string, ok bool) {
	var b strings.Builder
	for i := 1; i < len(s); i++ {
		switch {
		case s[i] != quote:
			b.WriteByte(s[i])
		case i+1 < len(s) && s[i+1] == quote:
			b.WriteByte(quote)
			i++
		default:
			return b.String(), s[i+1:], true
		}
	}
	return "", "", false
}

// nextPair is what follows an empty host=, as a template leaves it. PgBouncer takes the next pair for the host's name, and starts. Other
// values may look like a pair, a password for one.
var nextPair = regexp.MustCompile(`^[ \t]+\w+[ \t]*=`)

// pairs splits a connection string, key=value with values in single quotes where they need them.
func pairs(e entry) (all []entry, err error) {
	if first, _, _ := strings.Cut(e.value, "="); strings.Contains(first, "://") {
		if err := errorIfURL(e.at, e.value); err != nil {
			return nil, err
		}
	}
	mayBeInComment := false
	for s := strings.TrimSpace(e.value); s != ""; s = strings.TrimSpace(s) {
		key, rest, ok := strings.Cut(s, "=")
		if key = strings.TrimSpace(key); !ok || key == "" || strings.ContainsAny(key, " \t'") {
			if strings.IndexAny(s, ";#") == 0 || mayBeInComment {
				return nil, fmt.Errorf("%s: %s: %s", e.at, e.key, inlineCommentWarning)
			}
			return nil, fmt.Errorf("%s: %s is not a list of key=value. Remove the spaces from a list of hosts, and put any other value with spaces in single quotes", e.at, e.key) // the text may hold a password
		}
		empty := key == "host" && nextPair.MatchString(rest)
		rest = strings.TrimLeft(rest, " \t")
		var value string
		if empty {
			s = rest
		} else if strings.HasPrefix(rest, "'") {
			if value, s, ok = unquote(rest, '\''); !ok {
				return nil, fmt.Errorf("%s: the value of %s has no closing quote", e.at, key)
			}
		} else {
			end := strings.IndexAny(rest, " \t")
			if end < 0 {
				end = len(rest)
			}
			value, s = numberBeforeComment(key, rest[:end]), rest[end:]
			mayBeInComment = mayBeInComment || strings.ContainsAny(key+rest[:end], ";#")
		}
		all = slices.DeleteFunc(all, func(o entry) bool { return o.key == key }) // the last one counts
		all = append(all, entry{e.at, e.section, key, value})
	}
	return all, nil
}
