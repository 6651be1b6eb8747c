package e2e

import (
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/relay"
)

// Zone is all the names that a Fencepost can resolve: it runs in a mount namespace with an /etc/hosts of its own, and asks no name
// server but those of NameServers. Each server has a loopback address, all with one port.
type Zone struct {
	t         testing.TB
	dir, Port string
	ips       map[*pgcluster.Node]string
	Names     map[string]string
}

// NewZone begins without names. The test is skipped where there is no mount namespace.
func NewZone(t testing.TB) *Zone {
	t.Helper()
	z := &Zone{t: t, dir: t.TempDir(), ips: map[*pgcluster.Node]string{}, Names: map[string]string{"localhost": "127.0.0.1"}}
	_, z.Port, _ = net.SplitHostPort(FreeAddr(t))
	Must(t, os.WriteFile(filepath.Join(z.dir, "nsswitch.conf"), []byte("hosts: files\npasswd: files\ngroup: files\n"), 0o644))
	z.Write()
	argv := z.run("true")
	if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
		t.Skipf("no mount namespace for names of its own: %v: %s", err, out)
	}
	return z
}

func (z *Zone) run(argv ...string) []string {
	const script = `mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf &&
		{ [ ! -e "$0/resolv.conf" ] || mount --bind "$0/resolv.conf" /etc/resolv.conf; } && exec "$@"`
	return append([]string{"unshare", "--map-root-user", "--mount", "sh", "-c", script, z.dir}, argv...)
}

// around returns a function that runs the command of another one in the zone. command may be nil.
func (z *Zone) around(command func(argv ...string) []string) func(argv ...string) []string {
	if command == nil {
		return z.run
	}
	return func(argv ...string) []string { return z.run(command(argv...)...) }
}

// Command returns the arguments that run a program with the zone's names.
func (z *Zone) Command(argv ...string) []string { return z.run(argv...) }

// Lead has a name lead to a server.
func (z *Zone) Lead(name string, n *pgcluster.Node) {
	z.Names[name] = z.IP(n)
	z.Write()
}

// IP returns the address at which a server answers on the zone's port.
func (z *Zone) IP(n *pgcluster.Node) string {
	if z.ips[n] == "" {
		z.ips[n] = fmt.Sprintf("127.0.1.%d", len(z.ips)+1)
		z.t.Cleanup(relay.At(z.Addr(z.ips[n]), n.Addr()).Close)
	}
	return z.ips[n]
}

// Addr is a host with the zone's port.
func (z *Zone) Addr(host string) string { return net.JoinHostPort(host, z.Port) }

// Write changes the file in place, as a bind mount needs it, and without a moment in which it is empty.
func (z *Zone) Write() {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(z.Names)) {
		fmt.Fprintln(&text, z.Names[name], name)
	}
	f, err := os.OpenFile(filepath.Join(z.dir, "hosts"), os.O_WRONLY|os.O_CREATE, 0o644)
	Must(z.t, err)
	defer f.Close()
	_, err = f.WriteString(text.String())
	Must(z.t, err)
}
