package connectcheck

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/internal/config"
	"fencepost/soak/rig/try"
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
		"a damaged file":      {file("cut.state", `{"system_identifier":`), "unexpected end of JSON input"},
		"below a file":        {filepath.Join(existing, "main.state"), "not a directory"},
	} {
		cfg := &config.Config{Shards: map[string]*config.Shard{"main": {Name: "main", StateFile: c.path}}}
		var out strings.Builder
		isSound, err := Run(t.Context(), cfg, &out)
		if err != nil {
			t.Errorf("%s: a warning must not fail the check: %v", name, err)
		}
		if isSound != (c.want == "") || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: sound is %t with %q, want the warning %q", name, isSound, out.String(), c.want)
		}
	}
}

func TestCheckupLeavesAStateFileThatHangs(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "main.state")
	try.Must(t, os.WriteFile(path+".record", nil, 0o600)) // It marks the pipe as a state file.
	try.Must(t, syscall.Mkfifo(path, 0o600))
	silentWriter, err := os.OpenFile(path, os.O_RDWR, 0)
	try.Must(t, err)
	defer silentWriter.Close()

	cfg := &config.Config{Shards: map[string]*config.Shard{"main": {Name: "main", StateFile: path}}}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	var out strings.Builder
	isSound, err := Run(ctx, cfg, &out)
	try.Must(t, err)
	if isSound || !strings.Contains(out.String(), "does not respond") {
		t.Errorf("sound is %t with %q, want a warning about the disk", isSound, out.String())
	}
}
