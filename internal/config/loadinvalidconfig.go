package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"fencepost/internal/textfile"
)

// listenKeys are the settings that say where a process listens. If one of them cannot be read, a command must not fall back on its default,
// because it could then connect to another process.
var listenKeys = []string{"listen_addr", "listen_port", "unix_socket_dir"}

// MentionsListenKey reports whether text contains the key of a setting that says where a process listens.
func MentionsListenKey(text string) bool {
	return slices.ContainsFunc(listenKeys, func(key string) bool { return strings.Contains(text, key) })
}

// LoadForConsole reads the valid parts of a settings file that Load rejects. Use the result only to find the running process and to log in
// to its console. LoadForConsole returns false if the file cannot be read, has no section [fencepost], or has a mistake that hides where
// that process listens.
func LoadForConsole(path string) (*Config, bool) {
	data, err := textfile.ReadOrUseRootCache(path, os.ReadFile)
	if err != nil {
		return nil, false
	}
	if data, err = textfile.ToUTF8(data); err != nil {
		return nil, false
	}
	return (&Translation{Text: string(data)}).ParseForConsole(path)
}

// ParseForConsole is like LoadForConsole, but parses t.Text instead of reading the file at path.
func (t *Translation) ParseForConsole(path string) (*Config, bool) {
	tables, hasAddress := decodeValidStatements(t.Text)
	data, err := toml.Marshal(tables)
	if err != nil || !hasAddress || tables["fencepost"] == nil {
		return nil, false
	}
	r := reader{path: path, data: data, secrets: osSecrets{dir: filepath.Dir(path)}}
	c := r.read()
	hidesAddress := func(p Problem) bool {
		_, meant, _ := strings.Cut(p.Rule, "did you mean")
		return MentionsListenKey(p.Key + meant)
	}
	return c, !slices.ContainsFunc(slices.Concat(r.problems, t.Notes), hidesAddress)
}

// decodeValidStatements decodes each statement of a TOML text separately, and skips the invalid statements. If a key occurs twice, its
// first value wins. hasAddress is false if a statement that mentions one of listenKeys is invalid or outside [fencepost].
func decodeValidStatements(text string) (tables map[string]any, hasAddress bool) {
	tables = map[string]any{}
	header := ""
	for lines := strings.SplitAfter(text, "\n"); len(lines) > 0; {
		first := strings.TrimSpace(lines[0])
		if strings.HasPrefix(first, "[") {
			header = first + "\n"
			lines[0] = ""
		}
		statement, length := decodeFirstStatement(header, lines)
		isAddress := MentionsListenKey(first) && strings.IndexAny(first, "#;") != 0
		if isAddress && statement["fencepost"] == nil {
			return tables, false
		}
		mergeTables(tables, statement)
		lines = lines[length:]
	}
	return tables, true
}

// maxStatementLines bounds the search for the first or the last line of a TOML statement.
const maxStatementLines = 100

// decodeFirstStatement decodes the shortest prefix of lines that is valid TOML below the section header, and returns its length in lines.
// If no prefix is valid, it returns nil and a length of 1, so that the caller skips one line.
func decodeFirstStatement(header string, lines []string) (statement map[string]any, length int) {
	for length = 1; length <= min(len(lines), maxStatementLines); length++ {
		if _, err := toml.Decode(header+strings.Join(lines[:length], ""), &statement); err == nil {
			return statement, length
		}
	}
	return nil, 1
}

// mergeTables adds the values of the second table to the first, recursively. A value that the first table already has is not overwritten.
func mergeTables(into, from map[string]any) {
	for key, value := range from {
		known, isTable := into[key].(map[string]any)
		more, _ := value.(map[string]any)
		if isTable {
			mergeTables(known, more)
		} else if into[key] == nil {
			into[key] = value
		}
	}
}
