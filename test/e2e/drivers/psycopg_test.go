package drivers

import (
	"testing"

	. "fencepost/test/e2e"
)

// runPsycopg runs testdata/drivers/psycopg_script.py.
func runPsycopg(t *testing.T, at Place, e extent) string {
	t.Helper()
	python, err := PythonWithPsycopg()
	Must(t, err)
	args := []string{"testdata/drivers/psycopg_script.py"}
	if e.full {
		args = append(args, "full")
	}
	if e.session {
		args = append(args, "session")
	}
	out, err := at.Command(t, []string{"PYTHONUTF8=1"}, python, args...)
	if err != nil {
		t.Errorf("psycopg at %s: %v\n%s", at.Name, err, Short(out))
	}
	return out
}
