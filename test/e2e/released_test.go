package e2e

import "testing"

// This package runs before its subfolders. Their tests then find the release in the cache, and have no compiler beside them.
func TestReleasesBuild(t *testing.T) {
	ReleasedProgram(t)
}
