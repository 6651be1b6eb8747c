package operations

import (
	"testing"

	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

func TestConsoleOfAFileIgnoresVariablesOfOtherServers(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	for _, variable := range []string{"PGSERVICE=reports", "PGHOSTADDR=127.0.0.2", "PGTARGETSESSIONATTRS=standby", "PGGSSENCMODE=require"} {
		out, err := l.Direct().Command(t, []string{variable}, try.Get(Program()), "console", "-c", l.Pooler.File, "SHOW VERSION")
		Should(t, err, variable, out)
	}
}
