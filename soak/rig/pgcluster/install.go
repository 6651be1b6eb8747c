package pgcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"fencepost/soak/rig/program"
)

// DefaultVersion is the major version used when Options.Version is empty: the one Debian 12 packages, which also brings
// psql, pgbench and the other client programs. Where it cannot be had, the system's own takes its place.
const DefaultVersion = "15"

// Versions returns every major version that Start accepts, oldest first.
func Versions() []string { return []string{"12", "13", "14", "15", "16", "17", "18"} }

// ErrMissing says that a version is neither installed nor can be.
var ErrMissing = errors.New("not installed: install it with the system's packages, or micromamba to get it from conda-forge")

// systemDir has a folder for each version of the operating system's own.
const systemDir = "/usr/lib/postgresql"

// Install makes sure that the programs of a major version are there and returns the folder that holds initdb, pg_ctl and
// postgres. A version of the operating system's own (/usr/lib/postgresql/N/bin) wins; any other is installed once from
// conda-forge into the cache folder, and without micromamba is ErrMissing. It blocks on the download and on other processes
// that install the same version, until ctx ends.
func Install(ctx context.Context, version string) (binDir string, err error) {
	version = cmp.Or(version, standIn(DefaultVersion))
	if bin := filepath.Join(systemDir, version, "bin"); hasServer(bin) {
		return bin, nil
	}
	if !slices.Contains(Versions(), version) {
		return "", fmt.Errorf("postgresql %s: not one of the versions known here (%s)", version, strings.Join(Versions(), ", "))
	}
	if !Available(version) {
		return "", fmt.Errorf("postgresql %s: %w", version, ErrMissing)
	}
	dir, err := condaDir(version)
	if err != nil {
		return "", err
	}
	err = once(ctx, dir, func(tmp string) error {
		// micromamba wants to make the folder itself. The programs have the path of their time zones in them, and
		// old builds do not bring these along.
		return errors.Join(os.Remove(tmp), program.Run(exec.CommandContext(ctx, "micromamba", "create", "--quiet", "--yes", "--prefix", tmp,
			"--relocate-prefix", dir, "--override-channels", "--channel", "conda-forge", "postgresql="+version, "tzdata")))
	})
	if err != nil {
		return "", fmt.Errorf("postgresql %s: %w", version, err)
	}
	return filepath.Join(dir, "bin"), nil
}

func condaDir(version string) (string, error) {
	cache, err := cacheDir()
	return filepath.Join(cache, "conda-forge", version), err
}

func hasServer(binDir string) bool {
	_, err := os.Stat(filepath.Join(binDir, "postgres"))
	return err == nil
}

// Available reports whether a version is installed or there is a micromamba to install it.
func Available(version string) bool {
	if dir, err := condaDir(version); hasServer(filepath.Join(systemDir, version, "bin")) || err == nil && hasServer(filepath.Join(dir, "bin")) {
		return true
	}
	_, err := exec.LookPath("micromamba")
	return err == nil
}

// standIn is a version if it is available or none is, else the newest that is.
func standIn(version string) string {
	if version == "" || Available(version) {
		return version
	}
	for _, other := range slices.Backward(Versions()) {
		if Available(other) {
			return other
		}
	}
	return version
}

// Need skips a test unless a version is available.
func Need(tb TB, version string) {
	tb.Helper()
	if !Available(version) {
		tb.Skipf("PostgreSQL %s: %v", version, ErrMissing)
	}
}

// ForTest returns the version on which a test runs that asks for one. If that is not available, a test that has it in its
// name is about that version and is skipped; any other runs on the newest that is.
func ForTest(tb TB, version string) string {
	tb.Helper()
	other := standIn(version)
	if other != version && regexp.MustCompile(`(^|\D)`+version+`(\D|$)`).MatchString(tb.Name()) {
		Need(tb, version)
	}
	return other
}
