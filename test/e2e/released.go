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

// Release040 is the commit of version 0.4.0. It is the newest release that knows neither the fleet's limit nor its roll, and that
// shares no record with its successor.
const Release040 = "780a1d1c"

// Release050 is the commit of version 0.5.0. It is the newest release whose members hold no advisory lock on the servers.
const Release050 = "780c69c7"

// Releases are the commits whose promises docs/upgrading.md keeps, oldest first. Each offers all that the one before did.
var Releases = []string{"bf8ab11", "80d5331", "57bb7daa", Release040, Release050, "ca2bbea5", fetch.LastRelease}

// WithRecentReleases runs a parallel subtest with the program of version 0.4.0, and one with that of the last release.
func WithRecentReleases(t *testing.T, test func(t *testing.T, program string)) {
	for _, release := range []string{Release040, fetch.LastRelease} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			program, _ := ReleasedProgram(t, release)
			test(t, program)
		})
	}
}
