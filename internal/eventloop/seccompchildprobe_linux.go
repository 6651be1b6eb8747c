package eventloop

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// A seccomp filter may answer a system call by killing the caller, and a process cannot read its own filter. A child process therefore
// tries the system calls of a syscallQueue before this process uses them (docs/dev/decisions/0032-batches.md).

// trialSyscall is a system call that a child process makes to test the seccomp filter. All arguments after the first are zero.
type trialSyscall struct {
	name          string
	number        uintptr
	firstArgument uintptr
}

const invalidDescriptor = ^uintptr(0)

// callsThroughWait4 is the number of trialSyscalls up to and including wait4. If the child survives that many, the parent can safely call
// wait4 to reap it.
const callsThroughWait4 = 2

// trialSyscalls returns the system calls to test for a kind of loop. Their arguments make them all fail at once, except for prctl, which
// keeps a killed child from leaving a core file.
func trialSyscalls(kind Kind) []trialSyscall {
	calls := []trialSyscall{
		{"prctl", unix.SYS_PRCTL, unix.PR_SET_DUMPABLE},
		{"wait4", unix.SYS_WAIT4, 0},
		{"socketpair", unix.SYS_SOCKETPAIR, unix.AF_UNIX},
	}
	if kind == AIO {
		return append(calls,
			trialSyscall{"io_setup", unix.SYS_IO_SETUP, 0},
			trialSyscall{"io_submit", unix.SYS_IO_SUBMIT, 0},
			trialSyscall{"io_destroy", unix.SYS_IO_DESTROY, 0})
	}
	return append(calls,
		trialSyscall{"io_uring_setup", unix.SYS_IO_URING_SETUP, 0},
		trialSyscall{"io_uring_enter", unix.SYS_IO_URING_ENTER, invalidDescriptor})
}

// checkSeccomp returns an error unless this process can try the given kind of loop without being killed by a seccomp filter.
func checkSeccomp(kind Kind) error {
	status, _ := os.ReadFile("/proc/self/status") // without this file, a filter is assumed
	if bytes.Contains(status, []byte("\nSeccomp:\t0\n")) {
		return nil
	}
	calls := trialSyscalls(kind)
	survived, err := countSurvivedCalls(calls)
	if err != nil {
		return fmt.Errorf("cannot test the seccomp filter: %w", err)
	}
	if survived < len(calls) {
		return fmt.Errorf("the seccomp filter kills a process that calls %s", calls[survived].name)
	}
	return nil
}

// countSurvivedCalls makes the calls in a child process, and returns how many of them the child has survived. The parent makes only system
// calls that Go's runtime makes anyway, or that the child has survived.
func countSurvivedCalls(calls []trialSyscall) (int, error) {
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
	if survived >= callsThroughWait4 { // otherwise wait4 could kill this process too, and a zombie is the smaller harm
		_, _ = unix.Wait4(child, nil, 0, nil)
	}
	return survived, nil
}

// runTrialChild starts a child process that makes the calls and counts each in *survived. Because of CLONE_VFORK, it returns only when the
// child has ended. The child runs on a copy of the parent's memory and must not enter Go's runtime: it may neither allocate nor grow its
// stack.
//
//go:nosplit
//go:norace
//go:noinline
func runTrialChild(calls []trialSyscall, survived *byte) (pid int, errno syscall.Errno) {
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
