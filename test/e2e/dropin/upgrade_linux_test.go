package dropin

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	. "fencepost/test/e2e"
)

// notifySocket receives what systemd would.
type notifySocket struct {
	t *testing.T
	*net.UnixConn
}

func listenLikeSystemd(t *testing.T, path string) notifySocket {
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	Must(t, err)
	t.Cleanup(func() { Should(t, c.Close()) })
	raw, err := c.SyscallConn()
	Must(t, err)
	Must(t, raw.Control(func(fd uintptr) {
		Should(t, syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_PASSCRED, 1))
	}))
	return notifySocket{t, c}
}

// next skips to the next report that has the key, and returns its value and its sender.
func (s notifySocket) next(key string) (value string, pid int) {
	s.t.Helper()
	Must(s.t, s.SetReadDeadline(time.Now().Add(Patience)))
	for {
		text, control := make([]byte, 100), make([]byte, 100)
		n, m, _, _, err := s.ReadMsgUnix(text, control)
		Must(s.t, err, "waiting for "+key)
		messages, err := syscall.ParseSocketControlMessage(control[:m])
		Must(s.t, err)
		sender, err := syscall.ParseUnixCredentials(&messages[0])
		Must(s.t, err)
		if value, ok := strings.CutPrefix(string(text[:n]), key+"="); ok {
			return value, int(sender.Pid)
		}
	}
}

// After an upgrade by the unit's ExecReload, the new process feeds the watchdog, and the old one ends without a word to systemd.
// scripts/test-package.sh does the same under systemd itself.
func TestOnlyTheSuccessorReportsToSystemd(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), strings.Replace(PlainINI, "$DIR/log", "", 1)+"drain_linger = 150\ndrain_timeout = 60")
	systemd := listenLikeSystemd(t, filepath.Join(b.Dir, "notify"))
	stderr := stderrFile(b)
	inService := func(c *exec.Cmd) *exec.Cmd {
		c.Dir, c.Stderr, c.Env = b.Dir, stderr, append(os.Environ(), "NOTIFY_SOCKET="+systemd.LocalAddr().String())
		return c
	}
	const asMainProcess = `WATCHDOG_PID=$$ WATCHDOG_USEC=3000000 exec "$0" serve --linger 15m pgbouncer.ini`
	old := inService(exec.CommandContext(t.Context(), "sh", "-c", asMainProcess, b.Program))
	Must(t, old.Start())
	systemd.next("READY")
	client := b.Holder()

	upgraded := filepath.Join(b.Dir, "upgraded")
	Must(t, exec.Command("cp", b.Program, upgraded).Run())
	Must(t, inService(exec.Command(upgraded, "reload", "-c", "pgbouncer.ini", fmt.Sprint(old.Process.Pid))).Run())
	named, _ := systemd.next("MAINPID")
	successor, err := os.FindProcess(Atoi(t, named))
	Must(t, err)
	t.Cleanup(func() { _ = successor.Kill() }) // It may have ended.
	b.Logs(fmt.Sprintf(`\[%d\] LOG shutting down`, old.Process.Pid))

	Must(t, old.Process.Signal(syscall.SIGTERM))
	client.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
	client.Terminate()
	Must(t, old.Wait())
	holder := b.Holder() // It keeps the successor running after SIGTERM.
	Must(t, successor.Signal(syscall.SIGTERM))
	report, sender := systemd.next("STOPPING")
	Same(t, "the report with the time for a stop", report, "1\nEXTEND_TIMEOUT_USEC=240000000")
	Same(t, "the process that stops the service", sender, successor.Pid)
	_, sender = systemd.next("WATCHDOG")
	Same(t, "the process that feeds the watchdog", sender, successor.Pid)
	holder.Terminate()
}
