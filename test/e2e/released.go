package e2e

import (
	"errors"
	"testing"

	"fencepost/soak/rig/fetch"
)

// ReleasedProgram builds the last release from the history. It skips the test if the clone lacks that commit.
func ReleasedProgram(t *testing.T) (path, source string) {
	t.Helper()
	path, source, err := fetch.Release(fetch.LastRelease)
	if errors.Is(err, fetch.ErrNoHistory) {
		t.Skip(err)
	}
	Must(t, err)
	return path, source
}
