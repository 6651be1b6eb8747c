package config

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"unicode"
)

const noSuchFile = "there is no such file"

// keepUsers refuses settings that are to follow c if their auth_file has vanished or is cut off. A file that is being replaced must not
// lock users out.
func (c *Config) keepUsers(next *Config) (*Config, error) {
	if next.awaited != "" && c.Fencepost.AuthFile != "" && c.awaited == "" {
		return nil, &Problems{Path: c.Path, mayStart: true, List: []Problem{newProblem(next.awaited, next.Fencepost.AuthFile, []string{"fencepost", "auth_file"})}}
	}
	return next, nil
}

// readUserlist adds the users of auth_file. What a section [users.NAME] says of one comes first.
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
	if len(text) == 0 && (c.Fencepost.LikePgBouncer || hasNoOtherUsers) { // PgBouncer does not notice it without a reload either.
		const rule = "the file has become empty; to remove all its users, run RELOAD"
		r.emptyFiles = append(r.emptyFiles, newProblem(rule, path, []string{"fencepost", "auth_file"}))
	}
	n := 0
	var remarks []string // the places of third fields that are ignored
	for line := range strings.Lines(string(text)) {
		n++
		at := fmt.Sprintf("%s:%d: ", path, n)
		name, written, rule := userlistLine(strings.TrimRight(line, "\r\n"))
		switch {
		case rule != "" && !strings.Contains(line, `"`): // It was not meant as a user: psql's "(1 row)", for example.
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
				written[1] = ""
			}
			r.listUser(c, at, name, written)
		}
	}
	if len(remarks) > 0 {
		r.warn(fmt.Sprintf("%sa third field in plain text is ignored, as in PgBouncer (lines with one: %d); "+
			"if these fields are old passwords, turn on auth_file_old_passwords", remarks[0], len(remarks)), nil, "fencepost", "auth_file")
	}
}

const lineSkipped = "the line is skipped"

// listUser adds the user of one line, with its secret and its old secret. at is the place of the line, as a message begins with it.
func (r *reader) listUser(c *Config, at, name string, written [2]string) {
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
			r.warnOfPassword(password, at+literalSecretRule, "fencepost", "auth_file")
		}
	}
	secret := NewSecret(written[0])
	if secret.IsSet() && written[1] != "" {
		if rule = secretRule(written[1]); rule == "" {
			secret, rule = secret.changing(NewSecret(written[1]))
		}
		if rule != "" {
			r.tolerate(at+rule, "the third field is ignored", nil, "fencepost", "auth_file")
		}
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

// userlistLine reads a line "name" "secret" of a userlist.txt, or "name" "secret" "old secret", and ignores the rest of it. The name is ""
// for an empty line or a comment. rule says what is wrong, without the secrets.
func userlistLine(line string) (name string, secrets [2]string, rule string) {
	line = strings.TrimSpace(line)
	if line == "" || line[0] == ';' || line[0] == '#' {
		return "", secrets, ""
	}
	name, line, ok := quotedWord(line)
	if !ok {
		return "", secrets, `a line must begin with a name in double quotes`
	}
	// PgBouncer skips any text before the secret. A word is not skipped here: it may be a secret without quotes, followed by a remark.
	separates := func(r rune) bool { return r != '"' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	if secrets[0], line, ok = quotedWord(strings.TrimLeftFunc(line, separates)); !ok {
		return "", secrets, "the name must be followed by a secret in double quotes"
	}
	if name == "" {
		return "", secrets, "the name is empty"
	}
	secrets[1], _, _ = quotedWord(strings.TrimLeft(line, " \t"))
	return name, secrets, ""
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
