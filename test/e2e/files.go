package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// Exists reports whether there is a file at path.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// cacheFolder names a folder, which may not be there, in the user's cache folder or in FENCEPOST_E2E_CACHE, and keeps other
// processes from it until unlock.
func cacheFolder(name string) (dir string, unlock func(), err error) {
	cache := os.Getenv("FENCEPOST_E2E_CACHE")
	if cache == "" {
		dir, err := os.UserCacheDir()
		if err != nil {
			return "", nil, fmt.Errorf("no place for %s: %w; set FENCEPOST_E2E_CACHE", name, err)
		}
		cache = filepath.Join(dir, "fencepost-e2e")
	}
	dir = filepath.Join(cache, name)
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", nil, err
	}
	lock, err := os.OpenFile(dir+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return "", nil, err
	}
	unlock = func() { lock.Close() }
	return dir, unlock, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX)
}

// Cached returns such a folder that fill has filled once.
func Cached(name string, fill func(dir string) error) (string, error) {
	dir, unlock, err := cacheFolder(name)
	if err != nil {
		return "", err
	}
	defer unlock()
	if Exists(dir) {
		return dir, nil
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), name+"-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(tmp)
	if err := fill(tmp); err != nil {
		return "", fmt.Errorf("fetch %s: %w", name, err)
	}
	return dir, os.Rename(tmp, dir)
}

// RunIn runs a program in a folder. The error contains its output.
func RunIn(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, out)
	}
	return nil
}

// File returns the contents of a file.
func File(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	Must(t, err)
	return string(b)
}
