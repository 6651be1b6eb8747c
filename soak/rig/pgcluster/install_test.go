package pgcluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/try"
)

// bare leaves a test the system's versions, an empty cache and an empty folder as its PATH. It returns a version that
// the system lacks.
func bare(t *testing.T) (lacking, path string) {
	t.Helper()
	path = t.TempDir()
	t.Setenv("FENCEPOST_PG_CACHE", t.TempDir())
	t.Setenv("PATH", path)
	i := slices.IndexFunc(Versions(), func(v string) bool { return !Available(v) })
	if i < 0 {
		t.Skip("the system has every version")
	}
	return Versions()[i], path
}

type namedTest struct {
	TB
	name, skipped string
}

func (n *namedTest) Name() string                     { return n.name }
func (n *namedTest) Skipf(format string, args ...any) { n.skipped = fmt.Sprintf(format, args...) }

func TestWithoutMicromamba(t *testing.T) {
	lacking, _ := bare(t)
	if _, err := Install(t.Context(), lacking); !errors.Is(err, ErrMissing) {
		t.Errorf("error = %v", err)
	}
	general := &namedTest{TB: t, name: "TestCopy/2" + lacking + "0_rows"}
	if got := ForTest(general, lacking); !Available(got) || general.skipped != "" {
		t.Errorf("a test of any version runs on %s, and is skipped with %q", got, general.skipped)
	}
	special := &namedTest{TB: t, name: "TestCopy/" + lacking + "/direct"}
	if ForTest(special, lacking); !strings.Contains(special.skipped, "PostgreSQL "+lacking) {
		t.Errorf("a test of version %s is skipped with %q", lacking, special.skipped)
	}
}

func TestFailedInstallationLeavesNothing(t *testing.T) {
	lacking, path := bare(t)
	try.Must(t, os.WriteFile(filepath.Join(path, "micromamba"), []byte("#!/bin/sh\necho no such package\nexit 1\n"), 0o755))
	for range 2 {
		if _, err := Install(t.Context(), lacking); err == nil || !strings.Contains(err.Error(), "no such package") {
			t.Errorf("error = %v", err)
		}
	}
}

func TestInstallUnknownVersion(t *testing.T) {
	if _, err := Install(t.Context(), "9"); err == nil || !strings.Contains(err.Error(), "12, 13, 14, 15, 16, 17, 18") {
		t.Errorf("error = %v", err)
	}
}
