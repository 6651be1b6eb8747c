package pgbouncer

import (
	"os"
	"path/filepath"
	"testing"
)

// A section without keys starts, and reloads unless it had keys before.
func TestEmptySection(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "pgbouncer.ini")
	write := func(keys string) {
		if err := os.WriteFile(path, []byte("[pgbouncer]\n"+keys), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, keys := range []string{"", "listen_port = 1"} {
		write(keys)
		made, err := Import(path)
		if err != nil {
			t.Fatal(err)
		}
		write("")
		if _, err := made.Load(path); (err == nil) != (keys == "") {
			t.Errorf("reload after %q: %v", keys, err)
		}
	}
}
