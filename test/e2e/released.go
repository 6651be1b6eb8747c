package e2e

import (
	"errors"
	"testing"

	"fencepost/soak/rig/fetch"
)

// ReleasedProgram builds a release from the history. It skips the test if the clone lacks that commit.
func ReleasedProgram(t *testing.T, release string) (path, source string) {
	t.Helper()
	path, source, err := fetch.Release(release)
	if errors.Is(err, fetch.ErrNoHistory) {
		t.Skip(err)
	}
	Must(t, err)
	return path, source
}

// Releases are the commits whose promises docs/upgrading.md keeps, oldest first. Each offers all that the one before did.
var Releases = []string{"bf8ab11", "80d5331", "57bb7daa", fetch.LastRelease}
