package demo

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/try"
)

// member is one Fencepost of the fleet.
type member struct {
	port  int    // for clients
	http  string // admin_http
	fleet string // where it hears the others
}

// place finds the members' addresses.
func (s *stage) place() {
	for i := range s.members {
		s.members[i] = member{port: freePort(s.options.Port + i), http: fmt.Sprintf("127.0.0.1:%d", freePort(s.options.Port+members+i)),
			fleet: fmt.Sprintf("127.0.0.1:%d", freePort(s.options.Port+2*members+i))}
	}
}

// port is where client number i of a kind connects to.
func (s *stage) port(i int) int { return s.members[i%members].port }

// begin starts the members; end, which is to be called whatever begin returns, ends them.
func (s *stage) begin(dir string) (end func() error, err error) {
	defer try.Catch(&err)
	var ends []func() error
	end = func() error {
		s.say("Stopping Fencepost …")
		var all errgroup.Group
		for _, e := range ends {
			all.Go(e)
		}
		return all.Wait()
	}
	for i := range s.members {
		path := filepath.Join(dir, fmt.Sprintf("m%d.toml", i+1))
		try.To(os.WriteFile(path, s.settings(i), 0o600))
		log := logFile{try.Get(os.Create(filepath.Join(dir, fmt.Sprintf("m%d.log", i+1))))}
		stop, err := s.options.Start(path, log)
		if err != nil {
			return end, errors.Join(err, log.Close())
		}
		ends = append(ends, func() error { return errors.Join(stop(), log.Close()) })
	}
	return end, nil
}

// logFile drops lines once it is closed: the last streams between members end after the members do.
type logFile struct{ *os.File }

// Write implements io.Writer.
func (l logFile) Write(b []byte) (int, error) {
	n, err := l.File.Write(b)
	if errors.Is(err, os.ErrClosed) {
		return len(b), nil
	}
	return n, err
}

// settings are those of a member.
func (s *stage) settings(i int) []byte {
	n, m := s.cluster.Nodes, s.members[i]
	var join []string
	for k, o := range s.members {
		if k != i {
			join = append(join, fmt.Sprintf("%q", o.fleet))
		}
	}
	return fmt.Appendf(nil, `# Written by fencepost demo; removed when it ends.
[fencepost]
listen_port = %d
unix_socket_dir = ""
admin_http = %q
admin_users = [%q]
default_pool_size = %d
log_connections = false
log_disconnections = false
drain_timeout = "3s"

[fleet]
name = "demo"
member = "m%d"
peer_id = %d
bind = %q
join = [%s]
fleet_size = %d

[shards.main]
hosts = [%q, %q, %q]
monitor_user = %q
monitor_password = %q
on_promotion = "hold"

[databases.app]
shard = "main"
reads = "fresh"

[databases.app_read]
shard = "main"
dbname = "app"
target = "prefer-standby"

[users.%s]
password = %q
`, m.port, m.http, user, poolSize, i+1, i+1, m.fleet, strings.Join(join, ", "), members, n[0].Addr(), n[1].Addr(), n[2].Addr(), user, password, user, password)
}

// freePort is want if nobody listens there, else a port the system picks.
func freePort(want int) int {
	for _, p := range []int{want, 0} {
		ln, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", p))
		if err == nil {
			defer ln.Close()
			return ln.Addr().(*net.TCPAddr).Port
		}
	}
	return want
}
