package pgcluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// bare leaves a test the system's versions and an empty cache. It returns a version that the system lacks.
func bare(t *testing.T) (lacking string) {
	t.Helper()
	t.Setenv("FENCEPOST_PG_CACHE", t.TempDir())
	i := slices.IndexFunc(Versions(), func(v string) bool { return !Available(v) })
	if i < 0 {
		t.Skip("the system has every version")
	}
	return Versions()[i]
}

type namedTest struct {
	TB
	name, skipped string
}

func (n *namedTest) Name() string                     { return n.name }
func (n *namedTest) Skipf(format string, args ...any) { n.skipped = fmt.Sprintf(format, args...) }

func TestMissingVersion(t *testing.T) {
	lacking := bare(t)
	if _, err := Find(lacking); !errors.Is(err, ErrMissing) {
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

func TestUnknownVersion(t *testing.T) {
	if _, err := Find("9"); err == nil || !strings.Contains(err.Error(), "12, 13, 14, 15, 16, 17, 18, 19") {
		t.Errorf("error = %v", err)
	}
}
