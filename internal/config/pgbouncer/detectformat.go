package pgbouncer

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Each of these patterns matches lines that occur in only one of the two formats.
var (
	lineOfINI  = regexp.MustCompile(`(?m)^[ \t]*(\[pgbouncer\]|%include\s)`)
	lineOfTOML = regexp.MustCompile(`(?m)^[ \t]*\[(fencepost\]|(shards|databases|users)\.)`)
)

// Format is a kind of settings file.
type Format int

// The formats.
const (
	UnknownFormat Format = iota
	INI
	TOML
)

// DetectFormat recognizes a file's format by its section headers, since PgBouncer accepts any file name. If they do not tell, the extension
// .ini means INI. The result is UnknownFormat for a missing or huge file, and for a pipe, which can be read only once.
func DetectFormat(path string) Format {
	const maxBytes = 16 << 20
	if file, err := os.Stat(path); err != nil || !file.Mode().IsRegular() || file.Size() > maxBytes {
		return UnknownFormat
	}
	text, _ := readText(path) // Whoever loads the file reports the error.
	switch {
	case lineOfTOML.Match(text):
		return TOML
	case lineOfINI.Match(text), strings.EqualFold(filepath.Ext(path), ".ini"):
		return INI
	}
	return UnknownFormat
}

// explainIfTOML returns an error that explains the mix-up if the file at path is in Fencepost's TOML format. Otherwise it returns err.
func explainIfTOML(path string, err error) error {
	if DetectFormat(path) != TOML {
		return err
	}
	return fmt.Errorf("%s: this file has sections of Fencepost's TOML format, but is read as a pgbouncer.ini. "+
		"Give it a name that ends in .toml, and start it with fencepost serve", path)
}
