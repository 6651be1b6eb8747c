package operations

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

func TestConsoleCommand(t *testing.T) {
	t.Parallel()
	p, _ := StartOnUnix(t, Settings{DBName: "app", Host: FreeAddr(t)})
	for _, c := range []struct {
		command, want string
		succeeds      bool
	}{
		{"SHOW SHARDS", "\nmain | ", true},
		{"SHOW HOLDERS", "database", true},
		{"SHOW HELP", "FORGET <shard>", true},
		{"PAUSE transaction", "PAUSE\n", true},
		{"RESUME transaction", "RESUME\n", true},
		{"FORGET nothing", "nothing", false},
		{"SHOW VERSION; NONSENSE", "version\n", false},
		{"PAUSE \"a\x1b[2J\u202eb\"", "Error: ", false},
		{"SHUTDOWN NOW", "Error: ", false},
		{"shutdown;", "", true},
	} {
		out, succeeded := runProgram("console", c.command, p.File)
		if succeeded != c.succeeds || !strings.Contains(out, c.want) || strings.ContainsAny(out, "\x1b\u202e") {
			t.Errorf("%q: succeeded %t, printed %q", c.command, succeeded, out)
		}
	}
	Await(t, "the process has ended", func() bool { return !p.Running() })
}

// A terminating pod has no psql, and its operator has no password.
func TestAdvisedCommandWorksDuringAShutdown(t *testing.T) {
	t.Parallel()
	p, _ := StartOnUnix(t, Settings{DBName: "app", Shard: fmt.Sprintf("hosts = [%q]", FreeAddr(t)), Lines: []string{`drain_grace = "1h"`}})
	if out, succeeded := runProgram("console", "SHUTDOWN WAIT_FOR_CLIENTS", p.File); !succeeded {
		t.Fatal(out)
	}
	explained, _ := runProgram("explain", p.File)
	advice := regexp.MustCompile(`fencepost (console -d .+COMMAND.)`).FindStringSubmatch(explained)
	if advice == nil {
		t.Fatalf("no command in:\n%s", explained)
	}
	paste := func(command string) (string, error) {
		line := `"$0" ` + strings.Replace(advice[1], "COMMAND", command, 1)
		out, err := exec.Command("sh", "-c", line, try.Get(Program())).CombinedOutput()
		return string(out), err
	}
	if out, _ := paste("ACKNOWLEDGE main '0/A0';"); !strings.Contains(out, "has no warning") {
		t.Errorf("the position has not arrived: %s", out)
	}
	for _, command := range []string{"FORGET main;", "SHUTDOWN"} {
		if out, err := paste(command); err != nil {
			t.Errorf("%s: %s", command, out)
		}
	}
	Await(t, "the process has ended", func() bool { return !p.Running() })
}
