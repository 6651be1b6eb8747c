package config

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"fencepost/internal/textfile"
)

// addressKeys say where a process listens. Their defaults could lead a command to another process.
var addressKeys = []string{"listen_addr", "listen_port", "unix_socket_dir"}

// MentionsAddress reports whether a text has one of the keys that say where a process listens.
func MentionsAddress(text string) bool {
	return slices.ContainsFunc(addressKeys, func(key string) bool { return strings.Contains(text, key) })
}

// LoadForConsole reads what it can of a file that Load refuses. The result is only fit to find the running process and to log in to
// its console. It reports false if a mistake hides where that process listens.
func LoadForConsole(path string) (*Config, bool) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, false
	}
	return (&Translation{Text: string(data)}).ParseForConsole(path)
}

// ParseForConsole is LoadForConsole for the text.
func (t *Translation) ParseForConsole(path string) (*Config, bool) {
	tables, hasAddress := readableStatements(t.Text)
	data, err := toml.Marshal(tables)
	if err != nil || !hasAddress || tables["fencepost"] == nil {
		return nil, false
	}
	r := reader{path: path, data: data, secrets: osSecrets{dir: filepath.Dir(path)}}
	c := r.read()
	hidesAddress := func(p Problem) bool {
		_, meant, _ := strings.Cut(p.Rule, "did you mean")
		return MentionsAddress(p.Key + meant)
	}
	return c, !slices.ContainsFunc(slices.Concat(r.problems, t.Notes), hidesAddress)
}

// readableStatements decodes each statement of a TOML text by itself, and leaves out those that are wrong. Of a key that is there
// twice, the first counts. hasAddress is false if a statement with one of addressKeys is left out.
func readableStatements(text string) (tables map[string]any, hasAddress bool) {
	tables = map[string]any{}
	header := ""
	for lines := strings.SplitAfter(text, "\n"); len(lines) > 0; {
		first := strings.TrimSpace(lines[0])
		if strings.HasPrefix(first, "[") {
			header = first + "\n"
			lines[0] = ""
		}
		statement, length := firstStatement(header, lines)
		isAddress := MentionsAddress(first) && strings.IndexAny(first, "#;") != 0
		if isAddress && statement["fencepost"] == nil {
			return tables, false
		}
		mergeTables(tables, statement)
		lines = lines[length:]
	}
	return tables, true
}

// maxStatementLines bounds the search for the ends of a statement.
const maxStatementLines = 100

// firstStatement decodes the fewest lines that are valid below header. If there are none, it returns nil and skips one line.
func firstStatement(header string, lines []string) (statement map[string]any, length int) {
	for length = 1; length <= min(len(lines), maxStatementLines); length++ {
		if _, err := toml.Decode(header+strings.Join(lines[:length], ""), &statement); err == nil {
			return statement, length
		}
	}
	return nil, 1
}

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
