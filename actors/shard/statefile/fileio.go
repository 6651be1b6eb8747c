package statefile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"fencepost/internal/textfile"
)

const (
	maxFileBytes = 1 << 20
	// lockTimeout is how long a process waits for another process to finish its write. The other process may be frozen, and a write that is
	// lost is repeated.
	lockTimeout       = time.Second
	lockRetryInterval = 5 * time.Millisecond
)

func readText(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxFileBytes))
	if err != nil {
		return nil, err
	}
	text, err := textfile.ToUTF8(content) // A name that Fencepost has stored may contain any character.
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// readRegularText is like readText, but refuses anything but a regular file. Opening a pipe or a device could block for ever.
func readRegularText(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return readText(path)
}

// lockFile waits up to lockTimeout for an exclusive lock on a file, and returns the function that releases it. If the lock cannot be taken,
// the caller goes on without it.
func lockFile(path string) (release func()) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return func() {}
	}
	isTaken := func() bool { return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) }
	for end := time.Now().Add(lockTimeout); isTaken() && time.Now().Before(end); {
		time.Sleep(lockRetryInterval)
	}
	return func() { _ = f.Close() }
}

// replaceFile replaces the file at path atomically: it writes text to a new file, and renames that file to path.
func replaceFile(path string, text []byte) error {
	fresh := path + "." + rand.Text()
	err := writeSynced(fresh, text)
	if err == nil {
		err = os.Rename(fresh, path)
	}
	if err != nil {
		_ = os.Remove(fresh)
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

func writeSynced(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
