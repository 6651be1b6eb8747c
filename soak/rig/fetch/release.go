package fetch

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"fencepost/soak/rig/program"
)

// LastRelease is the commit of the newest release.
const LastRelease = "a2965f67"

// ErrNoHistory says that the working directory is not in a clone that has the commit.
var ErrNoHistory = errors.New("the history is not here (git fetch --unshallow)")

// Release builds a commit of this repository. It returns the program and the folder with its source.
func Release(release string) (path, source string, err error) {
	out, err := exec.Command("git", "rev-parse", "--show-toplevel", "--verify", release+"^{commit}").Output()
	if err != nil {
		return "", "", fmt.Errorf("commit %s: %w: %w", release, ErrNoHistory, err)
	}
	root, commit, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	source, err = cached("released-"+commit+"-"+runtime.Version(), func(dir string) error { return buildCommit(root, commit, dir) })
	return filepath.Join(source, "bin", "fencepost"), source, err
}

// buildCommit unpacks a commit into dir and builds bin/fencepost there.
func buildCommit(root, commit, dir string) error {
	tree, err := exec.Command("git", "-C", root, "archive", commit).Output()
	if err != nil {
		return fmt.Errorf("git archive %s: %w", commit, err)
	}
	unpack := exec.Command("tar", "-x", "-C", dir)
	unpack.Stdin = bytes.NewReader(tree)
	if err := program.Run(unpack); err != nil {
		return err
	}
	return program.RunIn(dir, "go", "build", "-buildvcs=false", "-ldflags=-w", "-o", "bin/", "./cmd/fencepost")
}
