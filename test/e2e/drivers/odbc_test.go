package drivers

import (
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// Inside a transaction, psqlODBC deallocates a statement between a SAVEPOINT and its RELEASE, all in one query.
func TestDriverODBC(t *testing.T) {
	if !Full {
		t.Skip("needs psqlODBC and pyodbc: make test-drivers")
	}
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	l.SQL("GRANT ALL ON SCHEMA public TO PUBLIC")
	// After the defaults come a rollback of the whole transaction at an error, and cursors on the server.
	for _, option := range []string{"", "Protocol=7.4-1", "UseDeclareFetch=1"} {
		want, err := l.Direct().Command(t, nil, "/usr/bin/python3", "testdata/drivers/odbc.py", option)
		Must(t, err, Short(want))
		for _, at := range []Place{l.Session(), l.Transaction()} {
			got, err := at.Command(t, nil, "/usr/bin/python3", "testdata/drivers/odbc.py", option)
			if err != nil || got != want || !strings.HasSuffix(got, "done\n") {
				t.Fatalf("%s mode, option %q: %v\n%s", at.Name, option, err, Difference(want, got))
			}
		}
	}
}
