package hba

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Files are where Parse reads from. Paths are as filepath.Join makes them.
type Files interface {
	// Read returns the text of a file. It must refuse the characters that textfile.CheckLine refuses, because Parse takes them for parts of
	// names.
	Read(path string) ([]byte, error)
	// List returns the names of the files in a folder, in order.
	List(dir string) ([]string, error)
}

// token is a name or keyword. A quoted one is no keyword.
type token struct {
	text   string
	quoted bool
	// isEmptyFile marks an @file without names. It matches nothing, and keeps the later fields of its line in their places.
	isEmptyFile bool
}

func (t token) is(keyword string) bool { return !t.quoted && t.text == keyword }

// record is a line that holds something: fields of one or more tokens.
type record struct {
	at     string // "path:line"
	fields [][]token
}

// maxDepth is how deep files may include each other, as in PostgreSQL.
const maxDepth = 10

// maxReads bounds the files that are read for one file of rules. maxDepth alone does not: a file that names itself ten times would be read 10^10 times.
const maxReads = 10000

// reader reads one file and what it includes.
type reader struct {
	files    Files
	reads    int
	problems []error
	// quotable has, for the place of each line with a password, the text before that password.
	quotable map[string]string
}

// read returns the text of a file that the line at names. It returns false after a problem.
func (r *reader) read(path, at string) ([]byte, bool) {
	if r.reads++; r.reads > maxReads {
		if r.reads == maxReads+1 {
			r.problem(at, "files include each other more than %d times", maxReads)
		}
		return nil, false
	}
	text, err := r.files.Read(path)
	if err != nil {
		if !r.mayQuote(at, filepath.Base(path)) { // A word of a password can begin with @.
			path = strconv.Quote(path)
		}
		r.problem(at, "cannot read %s: %v", path, reason(err))
	}
	return text, err == nil
}

// tooDeep reports a circle of files once, and ends all reading.
func (r *reader) tooDeep(at string) {
	if r.reads <= maxReads {
		r.problem(at, "files include each other more than %d deep", maxDepth)
		r.reads = maxReads + 1
	}
}

// problem notes what is wrong at a place.
func (r *reader) problem(at, format string, args ...any) {
	r.problems = append(r.problems, fmt.Errorf("%s: %s", at, r.redactPassword(at, fmt.Sprintf(format, args...))))
}

// records reads a file, with the lines of files that it includes in their place.
func (r *reader) records(path, from string, depth int) (all []record) {
	text, ok := r.read(path, from)
	if !ok {
		return nil
	}
	lines := strings.Split(string(text), "\n")
	for i := 0; i < len(lines); i++ {
		rec := record{at: fmt.Sprintf("%s:%d", path, i+1)}
		line := strings.TrimSuffix(lines[i], "\r")
		for strings.HasSuffix(line, `\`) && i+1 < len(lines) { // the next line belongs to this one
			i++
			line = strings.TrimSuffix(line, `\`) + strings.TrimSuffix(lines[i], "\r")
		}
		r.recordPasswordPosition(rec.at, line)
		if rec.fields = r.fields(line, path, rec.at, depth); len(rec.fields) == 0 {
			continue
		}
		if included, is := r.include(rec, path, depth); is {
			all = append(all, included...)
		} else {
			all = append(all, rec)
		}
	}
	return all
}

// include follows include, include_if_exists and include_dir.
func (r *reader) include(rec record, path string, depth int) (all []record, is bool) {
	word := rec.fields[0][0]
	if !word.is("include") && !word.is("include_if_exists") && !word.is("include_dir") {
		return nil, false
	}
	if len(rec.fields) != 2 || len(rec.fields[1]) != 1 || rec.fields[1][0].isEmptyFile {
		r.problem(rec.at, "%s needs exactly one name", word.text)
		return nil, true
	}
	if depth >= maxDepth {
		r.tooDeep(rec.at)
		return nil, true
	}
	target := beside(path, rec.fields[1][0].text)
	switch word.text {
	case "include_dir":
		names, err := r.files.List(target)
		if err != nil {
			r.problem(rec.at, "cannot read %s: %v", target, reason(err))
		}
		for _, name := range names {
			if strings.HasSuffix(name, ".conf") && !strings.HasPrefix(name, ".") {
				all = append(all, r.records(filepath.Join(target, name), rec.at, depth+1)...)
			}
		}
		return all, true
	case "include_if_exists":
		if _, err := r.files.Read(target); errors.Is(err, fs.ErrNotExist) {
			return nil, true
		}
	}
	return r.records(target, rec.at, depth+1), true
}

// beside is a path as written in a file.
func beside(file, written string) string {
	if filepath.IsAbs(written) {
		return filepath.Clean(written)
	}
	return filepath.Join(filepath.Dir(file), written)
}

// reason is an error without the path, which is in the message already.
func reason(err error) error {
	var failed *fs.PathError
	if errors.As(err, &failed) {
		return failed.Err
	}
	return err
}

// fields splits a line: fields by blanks, tokens of a field by commas. @name stands for the tokens of a file.
func (r *reader) fields(line, path, at string, depth int) (fields [][]token) {
	var field []token
	for {
		t, comma, rest, ok := next(line)
		if line = rest; !ok {
			break
		}
		if !t.quoted && len(t.text) > 1 && t.text[0] == '@' {
			names := r.list(beside(path, t.text[1:]), at, depth+1)
			if len(names) == 0 {
				names = []token{{text: t.text, isEmptyFile: true}}
			}
			field = append(field, names...)
		} else {
			field = append(field, t)
		}
		if !comma {
			fields, field = append(fields, field), nil
		}
	}
	if len(field) > 0 {
		fields = append(fields, field)
	}
	return fields
}

// list is the contents of an @file: names, separated by anything.
func (r *reader) list(path, at string, depth int) (all []token) {
	if depth > maxDepth {
		r.tooDeep(at)
		return nil
	}
	text, ok := r.read(path, at)
	if !ok {
		return nil
	}
	for line := range strings.Lines(string(text)) {
		for _, field := range r.fields(strings.TrimRight(line, "\r\n"), path, at, depth) {
			all = append(all, field...)
		}
	}
	return slices.DeleteFunc(all, func(t token) bool { return t.isEmptyFile })
}

// next takes the first token off a line, as PostgreSQL's next_token does (src/backend/libpq/hba.c). comma: the field goes on.
// ok is false at the end of the line and at a comment.
func next(line string) (t token, comma bool, rest string, ok bool) {
	i := 0
	for i < len(line) && (blank(line[i]) || line[i] == ',') {
		i++
	}
	var text []byte
	inQuotes, wasQuote := false, false
	for ; i < len(line); i++ {
		c := line[i]
		if !inQuotes && (blank(c) || c == '#' || c == ',') {
			break
		}
		if c != '"' || wasQuote {
			text = append(text, c)
		}
		wasQuote = inQuotes && c == '"' && !wasQuote // two in a row are one
		if c == '"' {
			inQuotes = !inQuotes
			t.quoted = t.quoted || len(text) == 0
		}
	}
	t.text = string(text)
	switch {
	case i >= len(line) || line[i] == '#':
		rest = ""
	case line[i] == ',':
		comma, rest = true, line[i+1:]
	default:
		rest = line[i:]
	}
	return t, comma, rest, t.text != "" || t.quoted
}

func blank(c byte) bool { return c == ' ' || c == '\t' || c == '\r' }
