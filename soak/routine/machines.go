package routine

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"fencepost/soak/rig/try"
)

// machine is the place of one member. The balancer, the clients' lists, the DNS name and join name all machines, whether they are
// in use or not. Each has a loopback address of its own and the same ports, because a DNS name cannot tell ports apart.
type machine struct {
	host           string
	port, httpPort int
	bind           string
	socketDir      string
}

func (m machine) addr() string { return fmt.Sprint(m.host, ":", m.port) }

func (m machine) httpAddr() string { return fmt.Sprint(m.host, ":", m.httpPort) }

func (l *lab) reserveMachines() {
	port := l.reservePort()
	httpPort := l.reservePort()
	for i := range maxMembers {
		host := fmt.Sprint("127.0.0.", 11+i)
		socketDir := filepath.Join(l.dir, host)
		try.To(os.Mkdir(socketDir, 0o700))
		l.machines = append(l.machines, machine{host: host, port: port, httpPort: httpPort, bind: l.reserveAddr(), socketDir: socketDir})
	}
	l.vacant = slices.Clone(l.machines)
}

func (l *lab) vacate(m *member) { l.vacant = append(l.vacant, m.machine) }
