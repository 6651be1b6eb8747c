package config

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"unicode"
)

const noSuchFile = "there is no such file"

// rejectIncompleteAuthFile returns next, the settings that are to replace c. It returns an error instead if c has a complete auth_file, and
// that of next is missing or truncated. A file that is just being replaced must not lock users out.
func (c *Config) rejectIncompleteAuthFile(next *Config) (*Config, error) {
	if next.awaited != "" && c.Fencepost.AuthFile != "" && c.awaited == "" {
		return nil, &Problems{Path: c.Path, mayStart: true, List: []Problem{newProblem(next.awaited, next.Fencepost.AuthFile, []string{"fencepost", "auth_file"})}}
	}
	return next, nil
}

// readUserlist adds the users of auth_file to c. A password in a section [users.NAME] takes precedence over the one in the file.
func (r *reader) readUserlist(c *Config) {
	path := c.Fencepost.AuthFile
	text, err := accessFiles{r, "auth_file"}.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		c.awaited = noSuchFile
		r.tolerate(noSuchFile, "its users can log in once the file exists", path, "fencepost", "auth_file")
		return
	}
	if err != nil {
		r.problem("cannot be read: "+reason(err), path, "fencepost", "auth_file")
		return
	}
	hasNoOtherUsers := len(c.Users) == 0 && !c.looksUp()
	if len(text) == 0 && (c.Fencepost.LikePgBouncer || hasNoOtherUsers) { // PgBouncer also ignores an emptied file until a reload.
		const rule = "the file has become empty; to remove all its users, run RELOAD"
		r.emptyFiles = append(r.emptyFiles, newProblem(rule, path, []string{"fencepost", "auth_file"}))
	}
	n := 0
	var remarks []string // the positions (file:line) of the lines whose third field, the old secret, is ignored
	for line := range strings.Lines(string(text)) {
		n++
		at := fmt.Sprintf("%s:%d: ", path, n)
		name, written, rule := parseUserlistLine(strings.TrimRight(line, "\r\n"))
		switch {
		case rule != "" && !strings.Contains(line, `"`): // The line was not meant as a user, like psql's "(1 row)".
			r.warn(at+rule+"; "+lineSkipped, nil, "fencepost", "auth_file")
		case rule != "":
			r.tolerate(at+rule, lineSkipped, nil, "fencepost", "auth_file")
			isCutOff := strings.HasPrefix(strings.TrimSpace(line), `"`) && !strings.HasSuffix(line, "\n")
			if isCutOff {
				c.awaited = at + rule
			}
		case name != "":
			if NewSecret(written[1]).Plaintext() && !c.Fencepost.AuthFileOldPasswords {
				remarks = append(remarks, at)
				c.noteIgnoredOldPassword(name, at+"auth_file_old_passwords is off. If the field is the old password, turn that setting on, "+
					"after you have removed any remarks from the third fields of other lines")
				written[1] = ""
			}
			r.addAuthFileUser(c, at, name, written)
		}
	}
	if len(remarks) > 0 {
		r.warn(fmt.Sprintf("%sa third field in plain text is ignored, as in PgBouncer (lines with one: %d); "+
			"if these fields are old passwords, turn on auth_file_old_passwords", remarks[0], len(remarks)), nil, "fencepost", "auth_file")
	}
}

func (c *Config) noteIgnoredOldPassword(user, why string) {
	if c.IgnoredOldPasswords == nil {
		c.IgnoredOldPasswords = map[string]string{}
	}
	c.IgnoredOldPasswords[user] = why
}

const lineSkipped = "the line is skipped"

// addAuthFileUser adds the user from one line of auth_file. written holds the user's secret and old secret. at is the prefix for messages,
// "file:line: ".
func (r *reader) addAuthFileUser(c *Config, at, name string, written [2]string) {
	rule := nameRule(name)
	if rule == "" && written[0] != "" {
		rule = secretRule(written[0])
	}
	if rule != "" {
		r.tolerate(at+rule, lineSkipped, nil, "fencepost", "auth_file")
		return
	}
	for _, password := range written {
		if looksLikeReference(password) {
			r.warnOfReferenceLikePassword(password, at+literalSecretRule, "fencepost", "auth_file")
		}
	}
	secret := NewSecret(written[0])
	if secret.IsSet() && written[1] != "" {
		rule = secretRule(written[1])
		if rule == "" {
			secret, rule = secret.changing(NewSecret(written[1]))
		}
		if rule != "" {
			r.tolerate(at+rule, "the third field is ignored", nil, "fencepost", "auth_file")
			c.noteIgnoredOldPassword(name, at+rule)
		}
	}
	u := c.Users[name]
	if u == nil {
		u = &User{Name: name}
		c.Users[name] = u
	}
	if !r.has("users", name, "password") {
		u.Password, u.isFromAuthFile = secret, true // The last line wins, as in PgBouncer.
	}
}

// parseUserlistLine parses a line of a userlist.txt, which is "name" "secret" or "name" "secret" "old secret". It ignores the rest of the
// line. name is "" for an empty line or a comment. If the line is malformed, rule describes the mistake without quoting the secrets.
func parseUserlistLine(line string) (name string, secrets [2]string, rule string) {
	line = strings.TrimSpace(line)
	if line == "" || line[0] == ';' || line[0] == '#' {
		return "", secrets, ""
	}
	name, line, ok := cutQuotedWord(line)
	if !ok {
		return "", secrets, `a line must begin with a name in double quotes`
	}
	// PgBouncer skips any text before the secret. Fencepost does not skip a word, which may be an unquoted secret that is followed by a
	// remark.
	separates := func(r rune) bool { return r != '"' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	secrets[0], line, ok = cutQuotedWord(strings.TrimLeftFunc(line, separates))
	if !ok {
		return "", secrets, "the name must be followed by a secret in double quotes"
	}
	if name == "" {
		return "", secrets, "the name is empty"
	}
	secrets[1], _, _ = cutQuotedWord(strings.TrimLeft(line, " \t"))
	return name, secrets, ""
}

// cutQuotedWord cuts a word in double quotes off the front of s. Inside the word, "" stands for one quote.
func cutQuotedWord(s string) (word, rest string, ok bool) {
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
		s = after
		if !strings.HasPrefix(s, `"`) {
			return b.String(), s, true
		}
		b.WriteByte('"')
		s = s[1:]
	}
}
