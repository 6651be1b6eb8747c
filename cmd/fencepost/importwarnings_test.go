package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"fencepost/soak/rig/try"
)

// An import from the wrong directory finds no userlist, and its result would let nobody log in.
func TestImportWarnsOfAMissingUserlist(t *testing.T) {
	t.Parallel()
	ini := filepath.Join(t.TempDir(), "pgbouncer.ini")
	const userlist = "no-such-userlist.txt"
	text := fmt.Sprintf("[databases]\napp = host=127.0.0.1\n[pgbouncer]\nauth_file = %s\npkt_buf = 4096\npool_mod = session\n", userlist)
	try.To(os.WriteFile(ini, []byte(text), 0o600))

	var stderr strings.Builder
	command := importCommand()
	command.SetArgs([]string{ini})
	command.SetOut(io.Discard)
	command.SetErr(&stderr)
	try.To(command.Execute())
	for _, place := range []string{"pgbouncer.ini:4:", "pgbouncer.ini:5:", "pgbouncer.ini:6:", userlist} {
		if strings.Count(stderr.String(), place) != 1 {
			t.Errorf("want %s once in:\n%s", place, stderr.String())
		}
	}
}
