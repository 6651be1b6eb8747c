package arm

import (
	"syscall"
	"time"

	"fencepost/soak/rig/program"
)

// startLimit bounds the start of a program, stopLimit its end.
const (
	startLimit = 20 * time.Second
	stopLimit  = 10 * time.Second
)

// runs notes a program of the arm, which Stop ends.
func (r *Running) runs(p *program.Process, quit syscall.Signal) {
	r.procs = append(r.procs, p)
	r.ends = append(r.ends, func() { p.Stop(quit, stopLimit) }) //nolint:errcheck // how it ends is of no interest any more
}
