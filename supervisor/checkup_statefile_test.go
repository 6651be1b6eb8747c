package supervisor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"fencepost/internal/config"
)

func TestCheckupWarnsOfAnUnusableStateFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	existing := file("main.state", `{"system_identifier":"7","timeline":1}`)
	for name, c := range map[string]struct{ path, want string }{
		"no state file":       {"", ""},
		"an existing file":    {existing, ""},
		"a first start":       {filepath.Join(dir, "new.state"), ""},
		"a missing directory": {filepath.Join(dir, "missing", "main.state"), "no such file or directory"},
		"a directory":         {dir, "is not a state file"},
		"another file":        {file("password", "p"), "is not a state file"},
		"a damaged file":      {file("cut.state", `{"system_identifier":`), "unexpected EOF"},
		"below a file":        {filepath.Join(existing, "main.state"), "not a directory"},
	} {
		cfg := &config.Config{Shards: map[string]*config.Shard{"main": {Name: "main", StateFile: c.path}}}
		var out strings.Builder
		isSound, err := Checkup(t.Context(), cfg, &out)
		if err != nil {
			t.Errorf("%s: a warning must not fail the check: %v", name, err)
		}
		if isSound != (c.want == "") || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: sound is %t with %q, want the warning %q", name, isSound, out.String(), c.want)
		}
	}
}
