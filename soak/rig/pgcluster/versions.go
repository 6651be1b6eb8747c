package pgcluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// DefaultVersion is the major version used when Options.Version is empty: the one Debian 12 packages, which also brings
// psql, pgbench and the other client programs. Where it cannot be had, the system's own takes its place.
const DefaultVersion = "15"

// Latest is the newest major version that Start accepts. It is not among Versions, because CI has no time to repeat every test for it.
// The tests that depend on the version name it.
const Latest = "19"

// Versions returns the major versions before Latest, oldest first. A test that is for every version runs on these.
func Versions() []string { return []string{"12", "13", "14", "15", "16", "17", "18"} }

// Known returns every major version that Start accepts, oldest first.
func Known() []string { return append(Versions(), Latest) }

// ErrMissing says that a version is not installed.
var ErrMissing = errors.New("not installed: install it with the system's packages, or with make postgresql in Fencepost's source tree")

// systemDir has a folder for each version of the operating system's own.
const systemDir = "/usr/lib/postgresql"

// Find returns the folder that holds initdb, pg_ctl and postgres of a major version, "" for DefaultVersion. The operating
// system's own (/usr/lib/postgresql/N/bin) comes before the one in Prefix. Without either the error is ErrMissing.
func Find(version string) (binDir string, err error) {
	if version == "" {
		version = StandIn(DefaultVersion)
	}
	if bin := filepath.Join(systemDir, version, "bin"); hasServer(bin) {
		return bin, nil
	}
	if !slices.Contains(Known(), version) {
		return "", fmt.Errorf("postgresql %s: not one of the versions known here (%s)", version, strings.Join(Known(), ", "))
	}
	if dir, err := Prefix(version); err == nil && hasServer(filepath.Join(dir, "bin")) {
		return filepath.Join(dir, "bin"), nil
	}
	return "", fmt.Errorf("postgresql %s: %w", version, ErrMissing)
}

// Prefix is the folder in which a version is looked for that the operating system lacks. It need not exist.
func Prefix(version string) (string, error) {
	cache, err := cacheDir()
	if version == Latest {
		return filepath.Join(cache, "debian", version), err
	}
	return filepath.Join(cache, "conda-forge", version), err
}

func hasServer(binDir string) bool {
	_, err := os.Stat(filepath.Join(binDir, "postgres"))
	return err == nil
}

// Available reports whether a version is installed.
func Available(version string) bool {
	_, err := Find(version)
	return err == nil
}

// StandIn is a version if it is available or none is, else the newest that is.
func StandIn(version string) string {
	if version == "" || Available(version) {
		return version
	}
	// A system may have only a version that is newer than any known here.
	own, _ := filepath.Glob(filepath.Join(systemDir, "[1-9][0-9]"))
	for i, dir := range own {
		own[i] = filepath.Base(dir)
	}
	for _, other := range slices.Backward(append(own, Versions()...)) {
		if other >= Versions()[0] && Available(other) {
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

// Override returns the version that FENCEPOST_PG gives to every cluster, or "".
func Override() string { return os.Getenv("FENCEPOST_PG") }

// NeedAtLeast is Need for a test of what that version has brought. It also skips the test if the Override is older.
func NeedAtLeast(tb TB, version string) {
	tb.Helper()
	Need(tb, version)
	if Override() != "" && Override() < version {
		tb.Skipf("the test needs PostgreSQL %s or newer", version)
	}
}

// NeedExactly is Need for a test of how only that version behaves. It also skips the test if the Override is another.
func NeedExactly(tb TB, version string) {
	tb.Helper()
	Need(tb, version)
	if Override() != "" && Override() != version {
		tb.Skipf("the test needs PostgreSQL %s", version)
	}
}

// ForTest returns the version on which a test runs that asks for one. If that is not available, a test that has it in its
// name is about that version and is skipped; any other runs on the newest that is.
func ForTest(tb TB, version string) string {
	tb.Helper()
	other := StandIn(version)
	if other != version && regexp.MustCompile(`(^|\D)`+version+`(\D|$)`).MatchString(tb.Name()) {
		Need(tb, version)
	}
	return other
}
