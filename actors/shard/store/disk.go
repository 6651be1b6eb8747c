package store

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
	// lockWait is how long a process waits for another one's write. That one may be frozen, and a write that is lost is repeated.
	lockWait  = time.Second
	lockRetry = 5 * time.Millisecond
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
	text, err := textfile.Decode(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// readRegularText does not open a pipe or a device, which could block for ever.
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

// lock waits for the lock on a file, and returns its release. Where there is no lock to be had, the caller goes on without it.
func lock(path string) (release func()) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return func() {}
	}
	isTaken := func() bool { return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) }
	for end := time.Now().Add(lockWait); isTaken() && time.Now().Before(end); {
		time.Sleep(lockRetry)
	}
	return func() { _ = f.Close() }
}

// replaceFile writes text to a new file and gives it the name path.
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
