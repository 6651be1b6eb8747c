// Package haproxy starts HAProxy for the tests and soak runs that need a real load balancer.
package haproxy

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"fencepost/soak/rig/program"
)

// Start runs the program argv, as package debian returns it, with the configuration conf. Its files are in dir, and a nil account
// means ours. It may not accept clients yet.
func Start(argv []string, dir, conf string, as *syscall.Credential) (*program.Process, error) {
	file := filepath.Join(dir, "haproxy.cfg")
	if err := os.WriteFile(file, []byte(conf), 0o644); err != nil {
		return nil, err
	}
	argv = slices.Concat(argv, []string{"-db", "-f", file})
	return program.Start(program.Command{Name: "haproxy", Argv: argv, Dir: dir, Log: filepath.Join(dir, "haproxy.log"), As: as, Session: true})
}
