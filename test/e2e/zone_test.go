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

// zone is all the names that a Fencepost can resolve: it runs in a mount namespace with an /etc/hosts of its own, and asks no name
// server. Each server has a loopback address, all with one port.
type zone struct {
	t         testing.TB
	dir, port string
	ips       map[*pgcluster.Node]string
	names     map[string]string
}

func newZone(t testing.TB) *zone {
	t.Helper()
	z := &zone{t: t, dir: t.TempDir(), ips: map[*pgcluster.Node]string{}, names: map[string]string{"localhost": "127.0.0.1"}}
	_, z.port, _ = net.SplitHostPort(freeAddr(t))
	must(t, os.WriteFile(filepath.Join(z.dir, "nsswitch.conf"), []byte("hosts: files\npasswd: files\ngroup: files\n"), 0o644))
	z.write()
	argv := z.run("true")
	if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
		t.Skipf("no mount namespace for names of its own: %v: %s", err, out)
	}
	return z
}

func (z *zone) run(argv ...string) []string {
	const script = `mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf && exec "$@"`
	return append([]string{"unshare", "--map-root-user", "--mount", "sh", "-c", script, z.dir}, argv...)
}

// lead has a name lead to a server.
func (z *zone) lead(name string, n *pgcluster.Node) {
	if z.ips[n] == "" {
		z.ips[n] = fmt.Sprintf("127.0.1.%d", len(z.ips)+1)
		z.t.Cleanup(relay.At(z.addr(z.ips[n]), n.Addr()).Close)
	}
	z.names[name] = z.ips[n]
	z.write()
}

func (z *zone) addr(host string) string { return net.JoinHostPort(host, z.port) }

// write changes the file in place, as a bind mount needs it, and without a moment in which it is empty.
func (z *zone) write() {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(z.names)) {
		fmt.Fprintln(&text, z.names[name], name)
	}
	f, err := os.OpenFile(filepath.Join(z.dir, "hosts"), os.O_WRONLY|os.O_CREATE, 0o644)
	must(z.t, err)
	defer f.Close()
	_, err = f.WriteString(text.String())
	must(z.t, err)
}
