package e2e

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	process "fencepost/soak/rig/program"
)

// ReleasedProgram builds a release from the history. FENCEPOST_E2E_RELEASED names another commit. The result is kept in the cache
// folder, because Go compiles a source tree anew in each temporary folder.
func ReleasedProgram(t *testing.T, release string) (path, source string) {
	t.Helper()
	name := cmp.Or(os.Getenv("FENCEPOST_E2E_RELEASED"), release)
	out, err := exec.Command("git", "-C", "../..", "rev-parse", "--verify", name+"^{commit}").Output()
	if err != nil {
		t.Skipf("the history with the commit %s is not here (git fetch --unshallow): %v", name, err)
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

// The commits whose promises docs/upgrading.md keeps. Each release offers all that the one before did.
const (
	FirstRelease = "bf8ab11"
	LastRelease  = "80d5331"
)
