package seccomp

import (
	"encoding/json"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"fencepost/soak/rig/try"
)

// Filter maps the numbers of system calls to actions, such as unix.SECCOMP_RET_KILL_PROCESS. All other calls are allowed.
type Filter map[uint32]uint32

// Refuse is the action that makes a call fail with errno.
func Refuse(errno unix.Errno) uint32 { return unix.SECCOMP_RET_ERRNO | uint32(errno) }

// Container refuses io_uring, as the default profiles of Docker and containerd do.
func Container() Filter {
	refuse := Refuse(unix.EPERM)
	return Filter{unix.SYS_IO_URING_SETUP: refuse, unix.SYS_IO_URING_ENTER: refuse, unix.SYS_IO_URING_REGISTER: refuse}
}

// filterFlag is followed by a Filter in JSON, and by the command.
const filterFlag = "-under-seccomp-filter"

// Command returns the command line that runs argv under the filter. argv[0] must be a path.
func (f Filter) Command(argv ...string) []string {
	return append([]string{try.Get(os.Executable()), filterFlag, string(try.Get(json.Marshal(f)))}, argv...)
}

func init() {
	if len(os.Args) < 4 || os.Args[1] != filterFlag {
		return
	}
	var filter Filter
	try.To(json.Unmarshal([]byte(os.Args[2]), &filter))
	runtime.LockOSThread() // The filter is this thread's, and exec keeps it.
	try.To(filter.install())
	try.To(unix.Exec(os.Args[3], os.Args[3:], os.Environ()))
}

func (f Filter) install() error {
	loadNumber := unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}
	code := []unix.SockFilter{loadNumber}
	for call, action := range f {
		code = append(code,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: action})
	}
	code = append(code, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return os.NewSyscallError("prctl", err)
	}
	program := unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	if _, _, e := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); e != 0 {
		return os.NewSyscallError("prctl", e)
	}
	return nil
}
