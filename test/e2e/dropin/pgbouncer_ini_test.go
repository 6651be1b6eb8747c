package dropin

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// Started under PgBouncer's name, with its command line and its files: in the background, as another user, with a log that is rotated.
func TestInThePlaceOfPgBouncer(t *testing.T) {
	t.Parallel()
	n, db := NewDatabase(t, "18")
	fencepost, err := Program()
	Must(t, err)
	dir, err := os.MkdirTemp("", "pgbouncer-")
	Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	Must(t, os.Chmod(dir, 0o777))
	at := func(name string) string { return filepath.Join(dir, name) }
	Must(t, os.Symlink(fencepost, at("pgbouncer")))

	_, port, err := net.SplitHostPort(n.Addr())
	Must(t, err)
	addr := FreeAddr(t)
	_, own, err := net.SplitHostPort(addr)
	Must(t, err)
	ini := fmt.Sprintf(`;; as Debian has it
[databases]
app = host=127.0.0.1 port=%s dbname=%s user=%s password='' pool_size=3 reserve_pool=1
[pgbouncer]
pkt_buf = 8192
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = md5
auth_file = userlist.txt
logfile = %s
pidfile = %s
admin_users = ops
`, port, db, AnyUser, own, at("log"), at("pid"))
	root := os.Getuid() == 0
	if root {
		ini += "user = nobody\n"
	}
	Must(t, os.WriteFile(at("pgbouncer.ini"), []byte(ini), 0o644))
	Must(t, os.WriteFile(at("userlist.txt"), []byte(`"ops" "secret"`+"\n"), 0o644))
	run := func(args ...string) (string, error) {
		c := exec.CommandContext(t.Context(), at("pgbouncer"), args...)
		c.Dir, c.Env = dir, append(os.Environ(), "NOTIFY_SOCKET="+at("notify"))
		out, err := c.CombinedOutput()
		return string(out), err
	}

	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: at("notify"), Net: "unixgram"})
	Must(t, err)
	defer systemd.Close()
	Must(t, os.Chmod(at("notify"), 0o777))
	told := func(want string) {
		t.Helper()
		Must(t, systemd.SetReadDeadline(time.Now().Add(Patience)))
		state := make([]byte, 100)
		if n, err := systemd.Read(state); err != nil || !strings.HasPrefix(string(state[:n]), want) {
			t.Errorf("systemd was told %q, %v, not %s", state[:n], err, want)
		}
	}
	if out, err := run("-d", "pgbouncer.ini"); err != nil || out != "" {
		t.Fatalf("%q, %v", out, err)
	}
	told("READY=1")
	text, err := os.ReadFile(at("pid"))
	Must(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	Must(t, err)
	t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGKILL) }) // if the test has failed
	checkProcessName(t, pid, "pgbouncer")
	c, err := Dial(addr)
	Must(t, err)
	defer c.Terminate()
	Must(t, c.Write(StartupPacket(Version30, "user", "ops", "database", "app")))
	if got, err := c.First("RE"); err != nil || got != "R[5]" {
		t.Errorf("%s, %v: no md5", got, err)
	}
	if info, err := os.Stat(fmt.Sprint("/proc/", pid)); err != nil || root && info.Sys().(*syscall.Stat_t).Uid == 0 {
		t.Errorf("it runs as root: %v", err)
	}

	log := func(parts ...string) (bool, error) {
		text, err := os.ReadFile(at("log"))
		for _, p := range parts {
			if !strings.Contains(string(text), p) {
				return false, nil
			}
		}
		return err == nil, nil
	}
	Must(t, poll.Eventually(func() (bool, error) { return log("pkt_buf", "pgbouncer.ini:5") }), "what is missing is not said")
	Must(t, os.Rename(at("log"), at("log.1")))
	Must(t, os.WriteFile(at("pgbouncer.ini"), []byte(ini+"default_pool_size = 7\n"), 0o644))
	Must(t, syscall.Kill(pid, syscall.SIGHUP))
	Must(t, poll.Eventually(func() (bool, error) { return log("settings reloaded", "default_pool_size") }), "not in the new log")

	told("RELOADING=1")
	told("READY=1")
	for i, command := range []string{"PAUSE", "RESUME"} {
		Must(t, syscall.Kill(pid, []syscall.Signal{syscall.SIGUSR1, syscall.SIGUSR2}[i]))
		Must(t, poll.Eventually(func() (bool, error) { return log("command="+command, "order of a signal carried out") }), command)
	}

	Must(t, os.WriteFile(at("bad.ini"), []byte(ini+"pool_mode = none\n"), 0o644))
	if out, err := run("bad.ini"); err == nil || !strings.Contains(out, `fencepost.pool_mode = "none": must be one of`) || !strings.HasPrefix(out, "Error: bad.ini:1") {
		t.Errorf("%q, %v", out, err)
	}
	Must(t, syscall.Kill(pid, syscall.SIGINT))
	Must(t, poll.Eventually(func() (bool, error) {
		_, err := os.Stat(at("pid"))
		return os.IsNotExist(err), nil
	}), "SIGINT does not end it")
}

// checkProcessName checks the names that pidof and pgrep compare: the first argument, and the kernel's name for the process.
func checkProcessName(t *testing.T, pid int, want string) {
	t.Helper()
	if runtime.GOOS != "linux" {
		return
	}
	firstArgument, _, _ := strings.Cut(File(t, fmt.Sprintf("/proc/%d/cmdline", pid)), "\x00")
	Same(t, "the first argument", filepath.Base(firstArgument), want)
	Same(t, "the kernel's name", strings.TrimSpace(File(t, fmt.Sprintf("/proc/%d/comm", pid))), want)
}
