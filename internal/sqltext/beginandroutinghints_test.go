package sqltext

import "testing"

func TestReadBegin(t *testing.T) {
	for text, want := range map[string]BeginOptions{
		"BEGIN":                                           {},
		"begin read only;\x00 rest":                       {ReadOnly: true},
		"BEGIN WORK READ ONLY, READ WRITE":                {},
		"BEGIN /* read only */":                           {},
		"START TRANSACTION READ /**/ ONLY;;":              {ReadOnly: true},
		"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY": {ReadOnly: true, Isolation: RepeatableRead},
		"BEGIN TRANSACTION READ ONLY, ISOLATION LEVEL SERIALIZABLE, DEFERRABLE":  {ReadOnly: true, Isolation: Serializable},
		"BEGIN ISOLATION LEVEL READ UNCOMMITTED NOT DEFERRABLE":                  {Isolation: ReadCommitted},
		"/* fencepost: primary */ BEGIN READ ONLY":                               {ReadOnly: true, AsksForPrimary: true},
		"BEGIN READ ONLY; -- a:b, FENCEPOST :primary":                            {ReadOnly: true, AsksForPrimary: true},
		"BEGIN READ ONLY /* fencepost: primarys */ /* fencepost primary: */ --:": {ReadOnly: true},
	} {
		if got, ok := ParseBegin([]byte(text)); !ok || got != want {
			t.Errorf("%q: %+v, %v", text, got, ok)
		}
	}
	for _, text := range []string{"", "SELECT 1", "START READ ONLY", "BEGIN READ", "BEGIN , READ ONLY", "BEGIN READ ONLY,", `BEGIN READ "only"`,
		"BEGIN READ ONLY; SELECT 1", "BEGIN ISOLATION DEFERRABLE", "BEGIN ISOLATION LEVEL REPEATABLE", "BEGIN READ ONLY /*", "BEGIN NOT"} {
		if got, ok := ParseBegin([]byte(text)); ok || got != (BeginOptions{}) {
			t.Errorf("%q: %+v, %v", text, got, ok)
		}
	}
	text := []byte("BEGIN READ ONLY")
	if n := testing.AllocsPerRun(10, func() { ParseBegin(text) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
