package humanize

import (
	"slices"
	"testing"
)

func TestCommandsStayOnOneLine(t *testing.T) {
	t.Parallel()
	for _, c := range []string{"KILL_CLIENT 37;", "FORGET main;", "ACKNOWLEDGE main '0/A0';", "pg_waldump -p pg_wal -t 1 -s 0/A0",
		`fencepost console "COMMAND"`, `fencepost console -d 'host=/tmp port=6432' "COMMAND"`} {
		got := WrapKeepingCommands("Run "+c+" once", 5)
		if !slices.Equal(got, []string{"Run", c, "once"}) {
			t.Errorf("%q", got)
		}
	}
}
