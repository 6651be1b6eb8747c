package network

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// namespaces is a network that is closed when the test ends, and of which nothing is left then.
func namespaces(t *testing.T) *Namespaces {
	t.Helper()
	n, err := NewNamespaces()
	if errors.Is(err, ErrNotPermitted) {
		t.Skip(err)
	}
	try.Must(t, err)
	t.Cleanup(func() {
		if err := n.Close(); err != nil || len(leftovers()[n.number]) > 0 {
			t.Errorf("the network is left behind: %v", err)
		}
	})
	return n
}

func host(t *testing.T, n *Namespaces, name string) (ip string) {
	t.Helper()
	ip, err := n.Host(name)
	try.Must(t, err)
	return ip
}

// from opens a connection where a member is.
func from(t *testing.T, n *Namespaces, name, addr string, limit time.Duration) (c net.Conn, err error) {
	t.Helper()
	err = inside(n.place(name).space, func() (err error) { c, err = net.DialTimeout("tcp4", addr, limit); return err })
	if err == nil {
		t.Cleanup(func() { c.Close() })
	}
	return c, err
}

// The process that was started is the program, in its namespace.
func TestNamespacesCommand(t *testing.T) {
	n := namespaces(t)
	host(t, n, "m1")
	if err := n.Cut("m1", "nobody"); err == nil {
		t.Error("cut off from nobody")
	}
	argv := n.Command("m1", "sleep", "60")
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // as package program has it
	try.Must(t, cmd.Start())
	dir := fmt.Sprintf("/proc/%d", cmd.Process.Pid)
	err := poll.Eventually(func() (bool, error) {
		name, err := os.ReadFile(filepath.Join(dir, "comm"))
		return strings.TrimSpace(string(name)) == "sleep", err
	})
	try.Must(t, err)
	runs, err := os.Stat(filepath.Join(dir, "ns", "net"))
	try.Must(t, err)
	space, err := os.Stat(filepath.Join(spaces, n.place("m1").space))
	try.Must(t, err)
	if !os.SameFile(runs, space) {
		t.Error("it runs in another namespace")
	}
	for range 200 { // which ends no thread that a program was started on
		try.Must(t, inside(n.place("m1").space, func() error { return nil }))
	}
	try.Must(t, cmd.Process.Signal(syscall.SIGTERM))
	if err := cmd.Wait(); err == nil || cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGTERM {
		t.Errorf("it ended with %v", err)
	}
}

// What a run has left that was killed goes when the next one begins; what is in use stays.
func TestLeftovers(t *testing.T) {
	lives, dead := namespaces(t), namespaces(t)
	if lives.number == dead.number {
		t.Fatal("two networks have one number")
	}
	host(t, dead, "m1")
	host(t, lives, "m1")
	addr, err := lives.Server("a", echo(t))
	try.Must(t, err)
	dead.held.Close() // as the kernel does with files of a process that was killed
	next := namespaces(t)
	if left := leftovers(); dead.number != next.number && left[dead.number] != nil || left[lives.number] == nil {
		t.Errorf("there are %v; %d was to go, %d to stay", left, dead.number, lives.number)
	}
	c, err := from(t, lives, "m1", addr, soon)
	try.Must(t, err)
	if !says(t, c, "one", soon) {
		t.Error("nothing passes any more")
	}
	if !inUse(address(lives.number, 9)) || inUse("203.0.113.1") {
		t.Error("addresses in use are not told from others")
	}
}

func TestChoose(t *testing.T) {
	want := OfNamespaces
	n, err := NewNamespaces()
	if err != nil {
		want = OfPorts
	} else {
		try.Must(t, n.Close())
	}
	if k, why, err := Choose(Auto); err != nil || k != want || why == "" {
		t.Errorf("%q, %q, %v; want %q", k, why, err, want)
	}
	if k, _, err := Choose(OfPorts); err != nil || k != OfPorts {
		t.Errorf("%q, %v", k, err)
	}
	if _, _, err := Choose("strings"); err == nil {
		t.Error("a kind there is not was chosen")
	}
}
