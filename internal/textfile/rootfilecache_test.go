package textfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// Root's copy must not keep a user in whom the operator has removed from the file.
func TestKeptCopyServesOnlyWhileTheFileIsUnchanged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "userlist.txt")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	denied := func(string) ([]byte, error) { return nil, fs.ErrPermission }

	write("alice bob")
	StartCachingAsRoot()
	defer StopCachingAsRoot()
	if _, err := ReadOrUseRootCache(path, os.ReadFile); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadOrUseRootCache(path, denied); string(got) != "alice bob" || err != nil {
		t.Errorf("unchanged: %q, %v", got, err)
	}
	write("alice")
	if got, err := ReadOrUseRootCache(path, denied); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("changed: %q, %v", got, err)
	}
}
