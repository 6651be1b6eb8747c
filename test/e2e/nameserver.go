package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"fencepost/test/kit/fakedns"
)

// NameServers starts name servers on loopback addresses, for the processes that start afterwards. They are silent at first, and each
// silent one costs a lookup 3 s. Only root may listen at their port.
func (z *Zone) NameServers(count int, search ...string) (all []*fakedns.Server) {
	z.t.Helper()
	if os.Geteuid() != 0 {
		z.t.Skip("a name server needs root")
	}
	port := Atoi(z.t, z.Port) // No other test has this port, so none has these addresses.
	conf := "options timeout:3 attempts:1\n"
	if len(search) > 0 {
		conf += "search " + strings.Join(search, " ") + "\n"
	}
	for i := range count {
		ip := fmt.Sprintf("127.%d.%d.%d", port>>8, port&0xff, 53+i)
		all = append(all, fakedns.Start(z.t, ip, "test"))
		conf += "nameserver " + ip + "\n"
	}
	Must(z.t, os.WriteFile(filepath.Join(z.dir, "resolv.conf"), []byte(conf), 0o644))
	Must(z.t, os.WriteFile(filepath.Join(z.dir, "nsswitch.conf"), []byte("hosts: files dns\npasswd: files\ngroup: files\n"), 0o644))
	return all
}
