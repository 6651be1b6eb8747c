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
	existing := filepath.Join(dir, "main.state")
	if err := os.WriteFile(existing, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ path, want string }{
		"no state file":       {"", ""},
		"an existing file":    {existing, ""},
		"a first start":       {filepath.Join(dir, "new.state"), ""},
		"a missing directory": {filepath.Join(dir, "missing", "main.state"), "no such file or directory"},
		"a directory":         {dir, "is a directory"},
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
