package pgbouncer

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"fencepost/internal/textfile"
)

// These lines occur in only one of the two formats.
var (
	lineOfINI  = regexp.MustCompile(`(?m)^[ \t]*(\[pgbouncer\]|%include\s)`)
	lineOfTOML = regexp.MustCompile(`(?m)^[ \t]*\[(fencepost\]|(shards|databases|users)\.)`)
)

// Format is a kind of settings file.
type Format int

// The formats.
const (
	Unknown Format = iota
	INI
	TOML
)

// FormatOf tells a file's format by its sections, since PgBouncer accepts any name. It does not read a pipe, which can be read only once.
func FormatOf(path string) Format {
	const maxBytes = 16 << 20
	if file, err := os.Stat(path); err != nil || !file.Mode().IsRegular() || file.Size() > maxBytes {
		return Unknown
	}
	text, _ := textfile.ReadWith(path, os.ReadFile) // Whoever loads the file reports the error.
	switch {
	case lineOfTOML.Match(text):
		return TOML
	case lineOfINI.Match(text), strings.EqualFold(filepath.Ext(path), ".ini"):
		return INI
	}
	return Unknown
}

// blameFormat replaces the error for a file that is no pgbouncer.ini at all.
func blameFormat(path string, err error) error {
	if FormatOf(path) != TOML {
		return err
	}
	return fmt.Errorf("%s: this file has sections of Fencepost's TOML format, but is read as a pgbouncer.ini. "+
		"Give it a name that ends in .toml, and start it with fencepost serve", path)
}
