package eventloop

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// A seccomp filter may answer a system call by killing the caller, and a process cannot read its own filter. So a child process makes
// the calls that a callQueue needs before this process does (docs/dev/decisions/0032-batches.md).

// trialCall is a system call that the child makes. All arguments after the first are zero.
type trialCall struct {
	name          string
	number        uintptr
	firstArgument uintptr
}

const invalidDescriptor = ^uintptr(0)

// callsUpToWait is the number of trialCalls that show that the parent may collect the child.
const callsUpToWait = 2

// trialCalls all fail at once, except for prctl, which keeps a killed child from leaving a core file.
func trialCalls(kind Kind) []trialCall {
	calls := []trialCall{
		{"prctl", unix.SYS_PRCTL, unix.PR_SET_DUMPABLE},
		{"wait4", unix.SYS_WAIT4, 0},
		{"socketpair", unix.SYS_SOCKETPAIR, unix.AF_UNIX},
	}
	if kind == AIO {
		return append(calls,
			trialCall{"io_setup", unix.SYS_IO_SETUP, 0},
			trialCall{"io_submit", unix.SYS_IO_SUBMIT, 0},
			trialCall{"io_destroy", unix.SYS_IO_DESTROY, 0})
	}
	return append(calls,
		trialCall{"io_uring_setup", unix.SYS_IO_URING_SETUP, 0},
		trialCall{"io_uring_enter", unix.SYS_IO_URING_ENTER, invalidDescriptor})
}

// checkSeccomp returns an error unless this process can try that kind of loop without being killed.
func checkSeccomp(kind Kind) error {
	status, _ := os.ReadFile("/proc/self/status") // without this file, a filter is assumed
	if bytes.Contains(status, []byte("\nSeccomp:\t0\n")) {
		return nil
	}
	calls := trialCalls(kind)
	survived, err := countSurvivedCalls(calls)
	if err != nil {
		return fmt.Errorf("cannot test the seccomp filter: %w", err)
	}
	if survived < len(calls) {
		return fmt.Errorf("the seccomp filter kills a process that calls %s", calls[survived].name)
	}
	return nil
}

// countSurvivedCalls returns how many of the calls a child has survived. The parent needs only calls that Go's runtime makes anyway.
func countSurvivedCalls(calls []trialCall) (int, error) {
	shared, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_ANONYMOUS)
	if err != nil {
		return 0, os.NewSyscallError("mmap", err)
	}
	defer unix.Munmap(shared)

	// Go's signal handlers must not run in the child, which lacks the runtime's other threads.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all, before unix.Sigset_t
	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	if err := unix.PthreadSigmask(unix.SIG_SETMASK, &all, &before); err != nil {
		return 0, os.NewSyscallError("rt_sigprocmask", err)
	}
	defer unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil)

	child, errno := runTrialChild(calls, &shared[0])
	if errno != 0 {
		return 0, os.NewSyscallError("clone", errno)
	}
	survived := int(shared[0])
	if survived >= callsUpToWait { // otherwise wait4 could kill this process too, and a zombie is the smaller harm
		_, _ = unix.Wait4(child, nil, 0, nil)
	}
	return survived, nil
}

// runTrialChild returns when the child has ended, because of CLONE_VFORK. The child runs on a copy of the memory, and must not enter
// the runtime: it may neither allocate nor grow its stack.
//
//go:nosplit
//go:norace
//go:noinline
func runTrialChild(calls []trialCall, survived *byte) (pid int, errno syscall.Errno) {
	child, _, errno := syscall.RawSyscall6(unix.SYS_CLONE, unix.CLONE_VFORK|uintptr(unix.SIGCHLD), 0, 0, 0, 0, 0)
	if errno != 0 || child != 0 {
		return int(child), errno
	}
	for i := range calls {
		syscall.RawSyscall6(calls[i].number, calls[i].firstArgument, 0, 0, 0, 0, 0)
		*survived++
	}
	for {
		syscall.RawSyscall6(unix.SYS_EXIT_GROUP, 0, 0, 0, 0, 0, 0)
	}
}
