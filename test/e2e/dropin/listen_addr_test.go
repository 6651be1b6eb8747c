package dropin

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// inOwnNetwork runs the pooler with a loopback interface and a hosts file of its own. There no address is in use, none but 127.0.0.0/8
// and ::1 is held, and a socket for all addresses is open to nobody.
func inOwnNetwork(b *Bouncer, settings string) *exec.Cmd {
	b.File("hosts", "127.0.0.1 localhost several\n::1 localhost\n127.0.0.2 several\n192.0.2.1 several\n")
	const script = `ip link set lo up && mount --bind hosts /etc/hosts && exec "$@" 2>stderr`
	c := exec.CommandContext(b.T.Context(), "unshare", "--net", "--mount", "sh", "-c", script, "sh", b.Program, "serve", settings)
	c.Dir = b.Dir
	return c
}

// listening describes the TCP sockets that listen in the network of a process. A socket for both families is "*".
func listening(t *testing.T, pid int) string {
	out, err := exec.Command("nsenter", "--net", "--target", fmt.Sprint(pid), "ss", "-Hltn").Output()
	Must(t, err)
	var hosts []string
	for line := range strings.Lines(string(out)) {
		host, _, err := net.SplitHostPort(strings.Fields(line)[3])
		Must(t, err)
		hosts = append(hosts, host)
	}
	slices.Sort(hosts)
	return strings.Join(hosts, " ")
}

func TestSpellingsOfListenAddr(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("a network namespace needs root")
	}
	l := BareLab(t)
	const ini, toml = "pgbouncer.ini", "fencepost.toml"
	for _, c := range []struct {
		file, value, want string
		warns             bool
	}{
		{ini, "192.0.2.1, 127.0.0.1", "127.0.0.1", true},
		{ini, "127.0.0.1, 2001:db8::1", "127.0.0.1", true},
		{ini, "several", "127.0.0.1 127.0.0.2", true},
		{ini, "localhost", "127.0.0.1 ::1", false},
		{ini, "localhost, 127.0.0.1,, ::1,", "127.0.0.1 ::1", false},
		{ini, "0.0.0.0", "0.0.0.0", false},
		{ini, "0", "0.0.0.0", false},
		{ini, "127.2", "127.0.0.2", false},
		{ini, "::", "::", false},
		{ini, "0.0.0.0, ::1", "0.0.0.0 ::1", false},
		{ini, "0.0.0.0, 127.0.0.1", "0.0.0.0", true},
		{ini, "::0, 0.0.0.0", "*", false},
		{ini, "127.0.0.1, *", "*", false},
		{toml, "192.0.2.1, localhost", "127.0.0.1 ::1", true},
		{toml, "0.0.0.0", "0.0.0.0", false},
		{toml, "::", "*", false},
		{toml, "::, 127.0.0.1", "127.0.0.1 ::", false},
	} {
		t.Run(c.file+" "+c.value, func(t *testing.T) {
			t.Parallel()
			b := LayBouncer(t, l, strings.NewReplacer("127.0.0.1", c.value, "$DIR/log", "").Replace(PlainINI))
			b.File(toml, fmt.Sprintf("[fencepost]\nlisten_addr = %q\nunix_socket_dir = ''\nadmin_http = ''\nauth_type = 'trust'\n"+
				"[databases.app]\nhosts = [{addr = '127.0.0.1:5432', role = 'any'}]\n", c.value))
			p := inOwnNetwork(b, c.file)
			Must(t, p.Start())
			t.Cleanup(func() { _ = p.Wait() }) // The end of the test has killed it.
			b.Logs("process up|Error: ")
			if strings.Contains(b.Log(), "Error: ") {
				t.Fatal(b.Log())
			}
			Same(t, "sockets", listening(t, p.Process.Pid), c.want)
			Same(t, "a warning", strings.Contains(b.Log(), "cannot listen on an address"), c.warns)
		})
	}
	t.Run("no address is held", func(t *testing.T) {
		b := LayBouncer(t, l, strings.Replace(PlainINI, "127.0.0.1", "192.0.2.1, 192.0.2.2", 1))
		if inOwnNetwork(b, ini).Run() == nil {
			t.Error("it has started")
		}
		Mentions(t, "the error", b.Log(), "listen_addr 192.0.2.1", "listen_addr 192.0.2.2")
	})
}

// The commands and their hints use an address that the process listens on.
func TestConsoleBesideASkippedAddress(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("a network namespace needs root")
	}
	b := LayBouncer(t, BareLab(t), "")
	b.File("fencepost.toml", "[fencepost]\nlisten_addr = '192.0.2.1, 127.0.0.2'\nunix_socket_dir = ''\nadmin_http = ''\n"+
		"auth_type = 'trust'\nadmin_users = ['ops']\n[databases.app]\nhosts = ['127.0.0.1:5432']\nuser = 'app'\npassword = 'x'\n")
	p := inOwnNetwork(b, "fencepost.toml")
	Must(t, p.Start())
	t.Cleanup(func() { _ = p.Wait() }) // The end of the test has killed it.
	b.Logs("process up")
	Await(t, "the hint for a shard without a primary names the address", func() bool {
		out, err := exec.Command("nsenter", "--net", "--target", fmt.Sprint(p.Process.Pid), b.Program, "explain", "-c", b.Dir+"/fencepost.toml").CombinedOutput()
		Must(t, err, string(out))
		return strings.Contains(string(out), "host=127.0.0.2 ")
	})
}
