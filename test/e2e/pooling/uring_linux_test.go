package pooling

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

const onRing = `event_loop = "io_uring"`

// forbidFlag, a system call's number, the filter's action for it and a command line make this program run that command under a seccomp filter.
const forbidFlag = "-forbid-system-call"

func init() {
	if len(os.Args) < 5 || os.Args[1] != forbidFlag {
		return
	}
	call, action := try.Get(strconv.Atoi(os.Args[2])), try.Get(strconv.Atoi(os.Args[3]))
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(call), Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: uint32(action)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	runtime.LockOSThread() // the filter is this thread's, and exec keeps it
	try.To(unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, e := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&prog))); e != 0 {
		panic(e)
	}
	try.To(unix.Exec(os.Args[4], os.Args[4:], os.Environ()))
}

// underFilter runs a command under a seccomp filter that takes the action for one system call.
func underFilter(call int, action uint32) func(argv ...string) []string {
	return func(argv ...string) []string {
		return append([]string{try.Get(os.Executable()), forbidFlag, fmt.Sprint(call), fmt.Sprint(action)}, argv...)
	}
}

func refusesWith(errno unix.Errno) uint32 { return unix.SECCOMP_RET_ERRNO | uint32(errno) }

func needsRing(t *testing.T) {
	t.Helper()
	params := [30]uint32{2: 1 << 7} // with IORING_SETUP_SUBMIT_ALL, of Linux 5.18
	fd, _, e := unix.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&params)), 0)
	if e != 0 {
		t.Skipf("no io_uring here: %v", e)
	}
	unix.Close(int(fd))
}

// Clients that ask at once get their own answers, short and long, through bundles.
func TestIOUring(t *testing.T) {
	t.Parallel()
	needsRing(t)
	l := NewLab(t, "18", onRing, "default_pool_size = 4")
	Await(t, "a hundred bundles", func() bool {
		l.Clients(l.Transaction(), 12, func(i int, c *Raw) error {
			for round := range 30 {
				text := fmt.Sprint(i, "-", round, strings.Repeat("x", []int{0, 0, 0, 3000, 0, 20_000, 0, 100_000}[(i+round)%8]))
				if err := echoes(c, text); err != nil {
					return err
				}
			}
			return nil
		})
		loop := l.Rows("SHOW LOOPS")[0]
		Same(t, "kind", loop["kind"], "io_uring")
		return t.Failed() || try.Get(strconv.Atoi(loop["bundles"])) >= 100
	})
	l.AtRest()
}

// Under a filter like those of Docker (EPERM) and Podman (ENOSYS), or one that grants a ring and forbids its use, Fencepost says once why it
// uses epoll, and serves. A run that was meant for io_uring does not pass.
func TestIOUringIsForbidden(t *testing.T) {
	t.Parallel()
	n, db := NewDatabase(t, "18")
	for _, c := range []struct {
		call   int
		action uint32
		why    string
	}{
		{unix.SYS_IO_URING_SETUP, refusesWith(unix.EPERM), "io_uring_setup: operation not permitted"},
		{unix.SYS_IO_URING_SETUP, refusesWith(unix.ENOSYS), "io_uring_setup: function not implemented"},
		{unix.SYS_IO_URING_ENTER, refusesWith(unix.EPERM), "io_uring_enter: operation not permitted"},
		{unix.SYS_IO_URING_SETUP, unix.SECCOMP_RET_KILL_PROCESS, "kills a process that calls io_uring_setup"},
	} {
		t.Run(c.why, func(t *testing.T) {
			if c.call == unix.SYS_IO_URING_ENTER {
				needsRing(t)
			}
			config := product.Config{Program: try.Get(Program()), Dir: t.TempDir(),
				Settings: Settings{Host: n.Addr(), DBName: db, Lines: []string{onRing, "event_loops = 2"}}.Data(t),
				Run:      underFilter(c.call, c.action)}
			if f, err := product.Start(t.Context(), config); !errors.Is(err, product.ErrNoRing) {
				t.Fatalf("a start that needs io_uring: %v", errors.Join(err, f.Kill()))
			}
			config.Dir, config.MayFallBack = t.TempDir(), true
			f, err := product.Start(t.Context(), config)
			Must(t, err)
			l := &Lab{T: t, Node: n, DB: db, Pooler: &Pooler{Fencepost: f, Addr: f.Addr}}
			defer l.Pooler.Finish(t)
			l.Clients(l.Transaction(), 4, func(i int, c *Raw) error { return echoes(c, fmt.Sprint(i)) })
			l.Command("RELOAD")
			for _, loop := range l.Rows("SHOW LOOPS") {
				Same(t, "kind and bundles", loop["kind"]+" "+loop["bundles"], "epoll 0")
			}
			Should(t, f.Stop())
			if said := f.Lines(time.Time{}, "io_uring is not available"); len(said) != 1 || !strings.Contains(said[0].Text, c.why) || !strings.Contains(said[0].Text, `"warn"`) {
				t.Errorf("the log says %v", said)
			}
		})
	}
}

// With "auto", Fencepost serves under every kind of filter, takes io_uring if the filter allows it, and warns of nothing.
func TestEventLoopAuto(t *testing.T) {
	t.Parallel()
	node, db := NewDatabase(t, "18")
	for _, c := range []struct {
		name string
		run  func(argv ...string) []string
		kind string
	}{
		{"no filter", nil, "io_uring"},
		{"another call kills", underFilter(unix.SYS_SWAPON, unix.SECCOMP_RET_KILL_PROCESS), "io_uring"},
		{"setup is refused", underFilter(unix.SYS_IO_URING_SETUP, refusesWith(unix.EPERM)), "epoll"},
		{"setup kills the process", underFilter(unix.SYS_IO_URING_SETUP, unix.SECCOMP_RET_KILL_PROCESS), "epoll"},
		{"setup kills the thread", underFilter(unix.SYS_IO_URING_SETUP, unix.SECCOMP_RET_KILL_THREAD), "epoll"},
		{"setup raises SIGSYS", underFilter(unix.SYS_IO_URING_SETUP, unix.SECCOMP_RET_TRAP), "epoll"},
		{"enter kills", underFilter(unix.SYS_IO_URING_ENTER, unix.SECCOMP_RET_KILL_PROCESS), "epoll"},
		{"socketpair kills", underFilter(unix.SYS_SOCKETPAIR, unix.SECCOMP_RET_KILL_PROCESS), "epoll"},
		{"wait4 kills", underFilter(unix.SYS_WAIT4, unix.SECCOMP_RET_KILL_PROCESS), "epoll"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.kind == "io_uring" {
				needsRing(t)
			}
			auto := Settings{Host: node.Addr(), DBName: db, Lines: []string{`event_loop = "auto"`}}
			f, err := product.Start(t.Context(), product.Config{Program: try.Get(Program()), Dir: t.TempDir(), Settings: auto.Data(t), Run: c.run})
			Must(t, err)
			l := &Lab{T: t, Node: node, DB: db, Pooler: &Pooler{Fencepost: f, Addr: f.Addr}}
			defer l.Pooler.Finish(t)
			l.Clients(l.Transaction(), 1, func(_ int, client *Raw) error { return echoes(client, "served") })
			Same(t, "kind", l.Rows("SHOW LOOPS")[0]["kind"], c.kind)
			Should(t, f.Stop())
			if said := f.Lines(time.Time{}, "io_uring"); len(said) > 0 {
				t.Errorf("the log says %v", said)
			}
		})
	}
}

func echoes(c *Raw, text string) error {
	got, err := c.Query("SELECT '" + text + "'")
	if err == nil && got != text {
		err = fmt.Errorf("asked for %.20s (%d bytes), got %.20s (%d bytes)", text, len(text), got, len(got))
	}
	return err
}
