package config

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
)

const noSuchFile = "there is no such file"

// keepUsers refuses settings that are to follow c if they have lost its auth_file: a file that is being replaced must not lock everybody out.
func (c *Config) keepUsers(next *Config, err error) (*Config, error) {
	if err == nil && next.awaited && c.Fencepost.AuthFile != "" && !c.awaited {
		return nil, &Problems{Path: c.Path, List: []Problem{newProblem(noSuchFile, next.Fencepost.AuthFile, []string{"fencepost", "auth_file"})}}
	}
	return next, err
}

// readUserlist adds the users of auth_file. What a section [users.NAME] says of one comes first.
func (r *reader) readUserlist(c *Config) {
	path := c.Fencepost.AuthFile
	text, err := accessFiles{r, "auth_file"}.Read(path)
	if c.awaited = errors.Is(err, fs.ErrNotExist); c.awaited {
		r.tolerate(noSuchFile, "its users can log in once the file exists", path, "fencepost", "auth_file")
		return
	}
	if err != nil {
		r.problem("cannot be read: "+reason(err), path, "fencepost", "auth_file")
		return
	}
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		name, written, rule := userlistLine(strings.TrimRight(line, "\r\n"))
		if name == "" && rule == "" {
			continue
		}
		if rule == "" {
			rule = nameRule(name)
		}
		var secret Secret
		if rule == "" {
			secret, rule = listedSecret(written)
		}
		if rule != "" {
			r.problem(fmt.Sprintf("%s:%d: %s", path, n, rule), nil, "fencepost", "auth_file")
			continue
		}
		u := c.Users[name]
		if u == nil {
			u = &User{Name: name}
			c.Users[name] = u
		}
		if !r.has("users", name, "password") {
			u.Password, u.listed = secret, true // the last line counts, as in PgBouncer
		}
	}
}

// userlistLine reads a line "name" "secret" of a userlist.txt, or "name" "secret" "old secret", of which PgBouncer ignores the third word; so
// is what is behind it. The name is "" where there is nothing. rule says what is wrong, without the secrets.
func userlistLine(line string) (name string, secrets [2]string, rule string) {
	line = strings.TrimLeft(line, " \t")
	if line == "" || line[0] == ';' || line[0] == '#' {
		return "", secrets, ""
	}
	name, line, ok := quotedWord(line)
	if !ok {
		return "", secrets, `a line must begin with a name in double quotes`
	}
	if secrets[0], line, ok = quotedWord(strings.TrimLeft(line, " \t")); !ok {
		return "", secrets, "the name must be followed by a secret in double quotes"
	}
	if name == "" {
		return "", secrets, "the name is empty"
	}
	secrets[1], _, _ = quotedWord(strings.TrimLeft(line, " \t"))
	return name, secrets, ""
}

// listedSecret is what a line of a userlist.txt has of its user.
func listedSecret(written [2]string) (s Secret, rule string) {
	for _, text := range written {
		if text != "" && rule == "" {
			rule = secretRule(text)
		}
	}
	s = NewSecret(written[0])
	if rule != "" || written[0] == "" || written[1] == "" {
		return s, rule
	}
	return s.changing(NewSecret(written[1]))
}

// quotedWord reads "…", in which "" stands for one quote.
func quotedWord(s string) (word, rest string, ok bool) {
	if !strings.HasPrefix(s, `"`) {
		return "", s, false
	}
	var b strings.Builder
	for s = s[1:]; ; {
		part, after, closed := strings.Cut(s, `"`)
		b.WriteString(part)
		if !closed {
			return "", "", false
		}
		if s = after; !strings.HasPrefix(s, `"`) {
			return b.String(), s, true
		}
		b.WriteByte('"')
		s = s[1:]
	}
}
