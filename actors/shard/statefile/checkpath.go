package statefile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"fencepost/internal/guard"
)

// CheckPath returns an error if the current user could not read or replace a state file. The file need not exist yet.
func CheckPath(ctx context.Context, path string) error {
	if path == "" {
		return nil
	}
	return checkInTime(ctx, path, func() error { return checkUsable(path) })
}

// HintForDefaults says what to do about an error of CheckDefaults, or about Defaults.Problem.
const HintForDefaults = "Let Fencepost's user write to " + ServiceDir + ", or set XDG_STATE_HOME to a directory that lasts."

// CheckDefaults returns an error if the current user's default state files would not outlast a reboot. logfile is the setting of that name.
func CheckDefaults(ctx context.Context, logfile string) error {
	return checkInTime(ctx, "the directory for state files", func() error { return findFolders(logfile).problem })
}

func checkInTime(ctx context.Context, subject string, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	// A call to a disk that hangs cannot be interrupted, so this goroutine may last as long as the process.
	result := make(chan error, 1)
	guard.Go(func(p *guard.Panic) { result <- p }, func() { result <- check() })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("the disk with %s does not respond", subject)
	}
}

func checkUsable(path string) error {
	if err := checkReplaceable(path); err != nil {
		return err
	}
	found := readAll(path, readText)
	found.decode(true)
	if err := found.problems[mainSuffix]; err != nil {
		return err
	}
	// The file is replaced by a rename, so only its directory has to be writable.
	return checkWritable(filepath.Dir(path))
}

// checkReplaceable returns an error if path holds something other than a state file. That keeps a mistake in state_file from destroying
// another file, such as a key.
func checkReplaceable(path string) error {
	// Either of these files beside path shows that path is a state file. The next write repairs it, however it is damaged.
	for _, suffix := range []string{recordSuffix, primarySuffix} {
		if _, err := os.Stat(path + suffix); err == nil {
			return nil
		}
	}
	text, err := readRegularText(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && looksLikeState(text) {
		return nil
	}
	if _, isUnreadable := errors.AsType[*fs.PathError](err); isUnreadable {
		return err
	}
	return fmt.Errorf("%s is not a state file and will not be replaced, so give state_file another path", path)
}

// looksLikeState accepts an empty file, and JSON with the key that every version writes.
func looksLikeState(text []byte) bool {
	text = bytes.TrimSpace(text)
	return len(text) == 0 || text[0] == '{' && bytes.Contains(text, []byte(`"system_identifier"`))
}
