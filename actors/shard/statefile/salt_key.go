package statefile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// LoadSaltKey returns the random key in the directory for state files, and creates it at the first call. logfile is the setting of that
// name. It blocks for as long as the disk does.
func LoadSaltKey(logfile string) ([]byte, error) {
	folders := findFolders(logfile)
	if folders.writable == "" {
		return nil, folders.problem
	}
	path := filepath.Join(folders.writable, "salt.key")
	if isOfAnotherUser(path) {
		return nil, fmt.Errorf("%s belongs to another user", path)
	}
	key, err := readRegularText(path)
	if len(key) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	if err := os.MkdirAll(folders.writable, 0o700); err != nil {
		return nil, err
	}
	key = []byte(rand.Text())
	return key, replaceFile(path, key)
}
