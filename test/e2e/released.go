package e2e

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	process "fencepost/soak/rig/program"
)

// ReleasedProgram builds a release from the history. The result is kept in the cache folder.
func ReleasedProgram(t *testing.T, release string) (path, source string) {
	t.Helper()
	out, err := exec.Command("git", "-C", "../..", "rev-parse", "--verify", release+"^{commit}").Output()
	if err != nil {
		t.Skipf("the history with the commit %s is not here (git fetch --unshallow): %v", release, err)
	}
	commit := strings.TrimSpace(string(out))
	source, err = Cached("released-"+commit+"-"+runtime.Version(), func(dir string) error { return buildCommit(commit, dir) })
	Must(t, err)
	return filepath.Join(source, "bin", "fencepost"), source
}

// buildCommit unpacks a commit into dir and builds bin/fencepost there.
func buildCommit(commit, dir string) error {
	archive, err := exec.Command("git", "-C", "../..", "archive", commit).Output()
	if err != nil {
		return fmt.Errorf("git archive %s: %w", commit, err)
	}
	unpack := exec.Command("tar", "-x", "-C", dir)
	unpack.Stdin = bytes.NewReader(archive)
	if err := process.Run(unpack); err != nil {
		return err
	}
	return process.Run(exec.Command("go", "build", "-C", dir, "-buildvcs=false", "-ldflags=-w", "-o", "bin/", "./cmd/fencepost"))
}

// Releases are the commits whose promises docs/upgrading.md keeps, oldest first. Each offers all that the one before did.
var Releases = []string{"bf8ab11", "80d5331", "57bb7daa", "780a1d1c"}
