package hba

import (
	"regexp"
	"slices"
	"strings"
)

// Maps say which names, of the operating system or of certificates, may log in as which users.
type Maps struct{ list []mapping }

// mapping is one line: MAPNAME SYSTEM-USERNAME DATABASE-USERNAME.
type mapping struct {
	of     string
	system name
	user   name
}

// ParseMaps reads a file of maps. Every problem is named with its line.
func ParseMaps(path string, files Files) (*Maps, []error) {
	r := &reader{files: files}
	m := &Maps{}
	for _, rec := range r.records(path, path, 0) {
		if len(rec.fields) != 3 || slices.ContainsFunc(rec.fields, func(f []token) bool { return len(f) != 1 }) {
			r.problem(rec.at, "a line must have three words: the map, the system user name, the database user name")
			continue
		}
		user := rec.fields[2][0]
		if !user.quoted && strings.HasPrefix(user.text, "+") {
			r.problem(rec.at, "%s cannot be used: only the server knows role memberships", user.text)
			continue
		}
		line := mapping{of: rec.fields[0][0].text, system: r.names(rec.at, rec.fields[1])[0]}
		if line.system.pattern == nil || !strings.Contains(user.text, `\1`) {
			line.user = r.names(rec.at, rec.fields[2])[0]
		} else if line.user = (name{token: user}); line.system.pattern.NumSubexp() == 0 {
			r.problem(rec.at, `%q has no parentheses for the \1 in %q`, line.system.text, user.text)
		}
		m.list = append(m.list, line)
	}
	return m, r.problems
}

// Has reports whether there is a map of that name.
func (m *Maps) Has(name string) bool {
	return m != nil && slices.ContainsFunc(m.list, func(l mapping) bool { return l.of == name })
}

// Allows reports whether somebody known as system outside may log in as user. Without a map, "", the names must be equal.
func (m *Maps) Allows(of, system, user string) bool {
	if of == "" {
		return system == user && user != ""
	}
	return m != nil && slices.ContainsFunc(m.list, func(l mapping) bool { return l.of == of && l.allows(system, user) })
}

func (l mapping) allows(system, user string) bool {
	want := l.user
	if l.system.pattern == nil {
		if !l.system.matches(system) {
			return false
		}
	} else {
		found := l.system.pattern.FindStringSubmatch(system)
		if found == nil {
			return false
		}
		if strings.Contains(want.text, `\1`) && len(found) > 1 {
			part := found[1]
			if strings.HasPrefix(want.text, "/") {
				pattern, err := regexp.Compile(strings.Replace(want.text[1:], `\1`, regexp.QuoteMeta(part), 1))
				return err == nil && pattern.MatchString(user)
			}
			return strings.Replace(want.text, `\1`, part, 1) == user
		}
	}
	return want.is("all") || want.matches(user)
}
