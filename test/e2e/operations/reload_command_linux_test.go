package operations

import (
	"os"
	"strconv"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

func TestFailedReloadCommandAppliesNothing(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", `log_level = "info"`)
	p := l.Pooler.Fencepost
	p.Tolerate("reload failed")
	fails := func(path, want string) {
		out, passes := runProgram("reload", "-c", path, strconv.Itoa(l.Pooler.Process().PID()))
		Same(t, "it passes", passes, false)
		Mentions(t, "the error", out, want)
	}
	other := t.TempDir() + "/other.toml"
	fails(other, "no such file")
	Must(t, os.WriteFile(other, []byte(File(t, p.File)+"[users.x]\npassword = 'env:NO_SUCH_VARIABLE'\n"), 0o600))
	fails(other, "NO_SUCH_VARIABLE")

	Must(t, os.WriteFile(p.File, []byte(File(t, p.File)+"[users.x]\npasword = 'x'\n"), 0o600))
	fails(p.File, "did you mean password?")
	LeadsWith(t, p, "A reload was refused")
	Same(t, "a reload was applied", strings.Contains(p.Log(), "settings reloaded"), false)
}
