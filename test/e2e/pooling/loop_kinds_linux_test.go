package pooling

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/seccomp"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

func onLoop(kind string) string { return fmt.Sprintf("event_loop = %q", kind) }

// underFilter runs a command under a seccomp filter that takes the action for one system call.
func underFilter(call, action uint32) func(argv ...string) []string {
	return seccomp.Filter{call: action}.Command
}

// inContainer is underFilter with a filter that refuses io_uring too.
func inContainer(call, action uint32) func(argv ...string) []string {
	filter := seccomp.Container()
	filter[call] = action
	return filter.Command
}

func needsRing(t *testing.T) {
	t.Helper()
	params := [30]uint32{2: 1 << 7} // with IORING_SETUP_SUBMIT_ALL, of Linux 5.18
	fd, _, e := unix.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&params)), 0)
	if e != 0 {
		t.Skipf("no io_uring here: %v", e)
	}
	unix.Close(int(fd))
}

func TestIOUring(t *testing.T) {
	t.Parallel()
	needsRing(t)
	answersThroughBundles(t, "io_uring")
}

func TestAIO(t *testing.T) {
	t.Parallel()
	answersThroughBundles(t, "aio")
}

// answersThroughBundles checks that clients that ask at once get their own answers, short and long.
func answersThroughBundles(t *testing.T, kind string) {
	l := NewLab(t, "18", onLoop(kind), "default_pool_size = 4")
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
		Same(t, "kind", loop["kind"], kind)
		return t.Failed() || try.Get(strconv.Atoi(loop["bundles"])) >= 100
	})
	l.AtRest()
}

// Under a filter like those of Docker (EPERM) and Podman (ENOSYS), or one that grants a ring and forbids its use, Fencepost says once why it
// uses epoll, and serves. A run that was meant for another kind does not pass.
func TestEventLoopIsForbidden(t *testing.T) {
	t.Parallel()
	n, db := NewDatabase(t, "18")
	for _, c := range []struct {
		kind   string
		call   uint32
		action uint32
		why    string
	}{
		{"io_uring", unix.SYS_IO_URING_SETUP, seccomp.Refuse(unix.EPERM), "io_uring_setup: operation not permitted"},
		{"io_uring", unix.SYS_IO_URING_SETUP, seccomp.Refuse(unix.ENOSYS), "io_uring_setup: function not implemented"},
		{"io_uring", unix.SYS_IO_URING_ENTER, seccomp.Refuse(unix.EPERM), "io_uring_enter: operation not permitted"},
		{"io_uring", unix.SYS_IO_URING_SETUP, unix.SECCOMP_RET_KILL_PROCESS, "kills a process that calls io_uring_setup"},
		{"aio", unix.SYS_IO_SETUP, seccomp.Refuse(unix.EAGAIN), "io_setup: resource temporarily unavailable"},
		{"aio", unix.SYS_IO_SETUP, unix.SECCOMP_RET_KILL_PROCESS, "kills a process that calls io_setup"},
	} {
		t.Run(c.why, func(t *testing.T) {
			if c.call == unix.SYS_IO_URING_ENTER {
				needsRing(t)
			}
			config := product.Config{Program: try.Get(Program()), Dir: t.TempDir(),
				Settings: Settings{Host: n.Addr(), DBName: db, Lines: []string{onLoop(c.kind), "event_loops = 2"}}.Data(t),
				Run:      underFilter(c.call, c.action)}
			if f, err := product.Start(t.Context(), config); !errors.Is(err, product.ErrFellBack) {
				t.Fatalf("a start that needs %s: %v", c.kind, errors.Join(err, f.Kill()))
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
			if said := f.Lines(time.Time{}, c.kind+" is not available"); len(said) != 1 || !strings.Contains(said[0].Text, c.why) || !strings.Contains(said[0].Text, `"warn"`) {
				t.Errorf("the log says %v", said)
			}
		})
	}
}

// With "auto", Fencepost serves under every kind of filter, takes the best kind that the filter allows, and warns of nothing.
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
		{"setup is refused", underFilter(unix.SYS_IO_URING_SETUP, seccomp.Refuse(unix.EPERM)), "aio"},
		{"setup kills the process", underFilter(unix.SYS_IO_URING_SETUP, unix.SECCOMP_RET_KILL_PROCESS), "aio"},
		{"setup kills the thread", underFilter(unix.SYS_IO_URING_SETUP, unix.SECCOMP_RET_KILL_THREAD), "aio"},
		{"setup raises SIGSYS", underFilter(unix.SYS_IO_URING_SETUP, unix.SECCOMP_RET_TRAP), "aio"},
		{"enter kills", underFilter(unix.SYS_IO_URING_ENTER, unix.SECCOMP_RET_KILL_PROCESS), "aio"},
		{"fs.aio-max-nr is used up", inContainer(unix.SYS_IO_SETUP, seccomp.Refuse(unix.EAGAIN)), "epoll"},
		{"the kernel lacks aio", inContainer(unix.SYS_IO_SETUP, seccomp.Refuse(unix.ENOSYS)), "epoll"},
		{"io_setup is refused", inContainer(unix.SYS_IO_SETUP, seccomp.Refuse(unix.EPERM)), "epoll"},
		{"io_setup does nothing", inContainer(unix.SYS_IO_SETUP, seccomp.Refuse(0)), "epoll"},
		{"io_submit is refused", inContainer(unix.SYS_IO_SUBMIT, seccomp.Refuse(unix.EPERM)), "epoll"},
		{"io_setup kills", inContainer(unix.SYS_IO_SETUP, unix.SECCOMP_RET_KILL_PROCESS), "epoll"},
		{"io_submit kills", inContainer(unix.SYS_IO_SUBMIT, unix.SECCOMP_RET_KILL_PROCESS), "epoll"},
		{"io_destroy kills", inContainer(unix.SYS_IO_DESTROY, unix.SECCOMP_RET_KILL_PROCESS), "epoll"},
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
			if said := f.Lines(time.Time{}, "is not available"); len(said) > 0 {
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
