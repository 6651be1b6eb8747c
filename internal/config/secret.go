package config

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unique"

	"fencepost/internal/textfile"
)

// Secret is a password or a verifier. It is written in the settings as it is, as "file:PATH" (the file's contents
// without the final line end and blank lines) or as "env:NAME" (an environment variable), and resolved when the settings are loaded.
// While a password is being changed there are two, the new one and the old one.
// Every way of printing it shows only whether it is set. The zero value is not set. Secrets may be compared with ==.
type Secret struct {
	// A pointer, because a wrong verb makes fmt print fields without asking Format; interned, so that == compares values.
	value unique.Handle[string]
	old   unique.Handle[string]
	// command prints the password: its arguments, with a zero byte between them.
	command unique.Handle[string]
}

const hidden = "(hidden)"

// NewSecret returns a Secret that holds value as it is.
func NewSecret(value string) Secret {
	if value == "" {
		return Secret{}
	}
	return Secret{value: unique.Make(value)}
}

// Reveal returns the secret itself, "" when it is not set. The caller must neither log nor keep it in anything printed.
func (s Secret) Reveal() string {
	if s.value == (unique.Handle[string]{}) {
		return ""
	}
	return s.value.Value()
}

// Command returns the program, with its arguments, that prints the password for servers; nil for none.
func (s Secret) Command() []string {
	if s.command == (unique.Handle[string]{}) {
		return nil
	}
	return strings.Split(s.command.Value(), "\x00")
}

// Old returns the secret that is valid as well while it is being changed, "" for none. As for Reveal.
func (s Secret) Old() string {
	if s.old == (unique.Handle[string]{}) {
		return ""
	}
	return s.old.Value()
}

// changing adds the old secret. rule says why the two cannot be valid at once.
func (s Secret) changing(old Secret) (both Secret, rule string) {
	now, before := s.Reveal(), old.Reveal()
	kind := func(secret string) string { // with a verifier's salt and iterations, which clients hear before they prove anything
		switch {
		case isMD5(secret):
			return "md5"
		case strings.HasPrefix(secret, scramPrefix):
			return secret[:strings.LastIndexByte(secret, '$')]
		}
		return ""
	}
	switch {
	case now == before:
		return s, ""
	case kind(now) == kind(before):
		s.old = old.value
		return s, ""
	case strings.HasPrefix(now, scramPrefix) && strings.HasPrefix(before, scramPrefix):
		return s, "must be two SCRAM verifiers with the same salt and iterations: make the new one with fencepost verifier"
	}
	return s, "must be two secrets of one kind: passwords, md5 hashes or SCRAM verifiers"
}

// IsSet reports whether there is a secret.
func (s Secret) IsSet() bool { return s != Secret{} }

// String returns "(hidden)", or "" when the secret is not set.
func (s Secret) String() string {
	if !s.IsSet() {
		return ""
	}
	return hidden
}

// Format implements fmt.Formatter, so that no verb prints the secret.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, s.String()) }

// MarshalText implements encoding.TextMarshaler, so that no encoder writes the secret.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Plaintext reports whether the secret is a password and not a verifier PostgreSQL would store.
func (s Secret) Plaintext() bool {
	return s.IsSet() && !isMD5(s.Reveal()) && !s.IsVerifier()
}

// IsVerifier reports whether the secret is a SCRAM verifier.
func (s Secret) IsVerifier() bool { return strings.HasPrefix(s.Reveal(), scramPrefix) }

// logsIn reports whether the secret can log in to a server by itself: a SCRAM verifier cannot, an md5 hash can where the server
// asks for md5.
func (s Secret) logsIn() bool { return s.IsSet() && !s.IsVerifier() }

// secretSource fetches what a Secret refers to.
type secretSource interface {
	file(path string) (string, error)
	text(path string) (string, error)   // a file that may be large
	list(path string) ([]string, error) // the names in a folder, sorted
	env(name string) (string, bool)
}

// osSecrets is the secretSource of a running process. Relative paths begin in dir.
type osSecrets struct{ dir string }

// maxSecretFile bounds what is read for a secret: nobody can send a longer password.
const maxSecretFile = 64 << 10

// maxListFile bounds the files of users and rules.
const maxListFile = 64 << 20

func (o osSecrets) file(path string) (string, error) {
	return o.read(path, maxSecretFile, "64 KiB", textfile.DecodeSecret)
}

func (o osSecrets) text(path string) (string, error) {
	return o.read(path, maxListFile, "64 MiB", textfile.Decode)
}

func (o osSecrets) list(path string) ([]string, error) {
	names, err := textfile.ReadOrUseRootCache(o.path(path), func(dir string) (names []byte, err error) {
		entries, err := os.ReadDir(dir)
		for _, e := range entries {
			names = append(names, e.Name()+"/"...)
		}
		return names, err
	})
	return strings.FieldsFunc(string(names), func(r rune) bool { return r == '/' }), err
}

func (o osSecrets) path(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(o.dir, path)
}

func (o osSecrets) read(path string, most int64, named string, decode func([]byte) ([]byte, error)) (string, error) {
	b, err := textfile.ReadOrUseRootCache(o.path(path), func(path string) ([]byte, error) {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }()
		return io.ReadAll(io.LimitReader(f, most+1))
	})
	if err != nil {
		return "", err
	}
	if int64(len(b)) > most {
		return "", errors.New("file is larger than " + named)
	}
	b, err = decode(b)
	return string(b), err
}

// reason is an error without the path, which stands in the message already.
func reason(err error) string {
	var failed *fs.PathError
	if errors.As(err, &failed) {
		return failed.Err.Error()
	}
	return err.Error()
}

func (o osSecrets) env(name string) (string, bool) { return lookupEnv(name) }

// resolveSecrets is resolveSecret of one secret or of two: the new one and the old one.
func resolveSecrets(raw any, from secretSource) (s Secret, rule string) {
	list, _ := raw.([]any)
	if len(list) == 1 { // This is what remains when the old one is removed.
		raw = list[0]
	}
	if written, ok := raw.(string); ok {
		return resolveSecret(written, from)
	}
	var found [2]Secret
	if len(list) != len(found) {
		return s, "must be a string in quotes, or a list of two while it is being changed: the new one and the old one"
	}
	for i, written := range list {
		text, ok := written.(string)
		if !ok {
			return s, "must be a list of strings"
		}
		if found[i], rule = resolveSecret(text, from); rule != "" {
			return s, rule
		}
	}
	return found[0].changing(found[1])
}

// lastLineEnd includes the blank lines after it. Spaces before it can be part of a password.
var lastLineEnd = regexp.MustCompile(`[\r\n]\s*$`)

func withoutLineEnd(s string) string { return lastLineEnd.ReplaceAllString(s, "") }

// resolveSecret turns what is written in the settings into a Secret. rule says what is wrong, without the secret.
func resolveSecret(written string, from secretSource) (s Secret, rule string) {
	value, origin := written, ""
	if path, ok := strings.CutPrefix(written, "file:"); ok {
		origin = fmt.Sprintf("the file %q", path)
		contents, err := from.file(path)
		if err != nil {
			return s, origin + " cannot be read: " + reason(err)
		}
		value = withoutLineEnd(contents)
	} else if name, ok := strings.CutPrefix(written, "env:"); ok {
		if name == "" {
			return s, "must name an environment variable after env:"
		}
		origin = fmt.Sprintf("the environment variable %q", name)
		if value, ok = from.env(name); !ok {
			return s, origin + " is not set"
		}
	}
	if value == "" && origin != "" {
		return s, origin + " is empty"
	}
	return NewSecret(value), secretRule(value)
}
