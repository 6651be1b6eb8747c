package operations

import (
	"os/exec"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

func TestFleetOfInitPassesTheStrictCheck(t *testing.T) {
	t.Parallel()
	options := ServerOptions("15")
	options.Conf["max_connections"] = "100" // PostgreSQL's default
	server := pgcluster.New(t, options).Primary()
	for flags, file := range map[string]string{
		"--join 127.0.0.2,127.0.0.3":            "f.toml",
		"--join 127.0.0.2,127.0.0.3,127.0.0.4":  "f.toml",
		"--join localhost --fleet-size 5":       "f.toml",
		"--join localhost --fleet-size 7":       "f.toml",
		"--fleet 127.0.0.2,127.0.0.3,127.0.0.4": "f-3.toml",
	} {
		dir := t.TempDir() + "/"
		args := []string{"init", dir + "f.toml", "--hosts", server.Addr(), "--user", AppUser, "--password", AppPassword}
		out, succeeded := runProgram(append(args, strings.Fields(flags)...)...)
		Same(t, flags+": "+out, succeeded, true)

		// Members on one machine take some values from their environment, and init prints those of the first.
		_, exports, _ := strings.Cut(out, "export ")
		exports, _, _ = strings.Cut(exports, "\n")
		check := exec.Command(try.Get(Program()), "check", "--connect", "--strict", dir+file)
		check.Env = strings.Fields(exports)
		report, err := check.CombinedOutput()
		Should(t, err, flags+": "+string(report))
	}
}
