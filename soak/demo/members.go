package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/product"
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

// startMembers starts the fleet, with the settings files and the logs in dir. After an error no member is running.
func (s *stage) startMembers(ctx context.Context, dir string) ([]*product.Fencepost, error) {
	var fleet []*product.Fencepost
	for i := range s.members {
		name := fmt.Sprint("m", i+1)
		f, err := product.Lay(product.Config{Name: name, Program: s.options.Program, Text: s.settings(i), Dir: dir, SharesDir: true})
		if err != nil {
			return nil, err
		}
		fleet = append(fleet, f)
	}
	if err := product.StartAll(ctx, fleet); err != nil {
		for _, f := range fleet {
			err = errors.Join(err, f.Kill())
		}
		return nil, err
	}
	return fleet, nil
}

// stopMembers shuts all members down at the same time. The error has the end of the log of one that failed, because the log is
// about to be removed.
func (s *stage) stopMembers(fleet []*product.Fencepost) error {
	s.say("Stopping Fencepost …")
	var stops errgroup.Group
	for _, f := range fleet {
		stops.Go(func() error {
			if err := f.Stop(); err != nil {
				return f.Process().Failed(err)
			}
			return nil
		})
	}
	return stops.Wait()
}

// settings are those of a member.
func (s *stage) settings(i int) string {
	n, m := s.cluster.Nodes, s.members[i]
	var join []string
	for k, o := range s.members {
		if k != i {
			join = append(join, fmt.Sprintf("%q", o.fleet))
		}
	}
	return fmt.Sprintf(`# Written by fencepost demo; removed when it ends.
[fencepost]
listen_port = %d
unix_socket_dir = ""
admin_http = %q
admin_users = [%q]
default_pool_size = %d
quick_pool_size = 2
log_connections = false
log_disconnections = false
drain_timeout = "3s"
resolve_commits = true

[fleet]
name = "demo"
member = "m%d"
peer_id = %d
bind = %q
join = [%s]
fleet_size = %d
secret_key = %q

[shards.main]
hosts = [%q, %q, %q]
monitor_user = %q
monitor_password = %q
max_lag_time = "30s"

[databases.app]
shard = "main"
reads = "fresh"

[databases.app_read]
shard = "main"
dbname = "app"
target = "prefer-standby"

[users.%s]
password = %q

[users.%s]
password = %q
`, m.port, m.http, adminUser, poolSize, i+1, i+1, m.fleet, strings.Join(join, ", "), members, product.FleetKey,
		n[0].Addr(), n[1].Addr(), n[2].Addr(), user, password, user, password, adminUser, s.adminPassword)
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
