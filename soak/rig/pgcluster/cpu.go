package pgcluster

import (
	"fmt"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// Tick is the unit of the times in /proc/PID/stat: USER_HZ is 100 on every architecture Go runs on.
const Tick = 10 * time.Millisecond

// CPUTime is the CPU time all threads of a process have used. It is the process's CPU clock: the sum of what the threads'
// schedstat files show (the same counter in the kernel), plus that of the threads that have ended, which no file keeps.
func CPUTime(pid int) (time.Duration, error) {
	const cpuclockSched = 2 // linux/posix-timers.h: (~pid << 3) | CPUCLOCK_SCHED is the clock of a process
	var ts unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|cpuclockSched), &ts); err != nil {
		return 0, fmt.Errorf("CPU clock of process %d: %w", pid, err)
	}
	return time.Duration(ts.Nano()), nil
}

// CPUTime is the CPU time that the server's processes have used since its start, the ended ones too; 0 when it is not running.
func (n *Node) CPUTime() (sum time.Duration) {
	for _, pid := range n.Processes() {
		used, _ := CPUTime(pid) // one that has ended counts below
		sum += used
	}
	return sum + n.EndedCPUTime()
}

// EndedCPUTime is the CPU time of the server's processes that have ended, in steps of Tick; 0 when the server is not running.
func (n *Node) EndedCPUTime() time.Duration {
	p, err := procfs.NewProc(n.PID())
	if err != nil {
		return 0
	}
	stat, _ := p.Stat()
	return time.Duration(stat.CUTime+stat.CSTime) * Tick
}
