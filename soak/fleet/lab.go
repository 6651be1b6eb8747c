// Package fleet puts three Fencepost processes that know of each other in front of a real PostgreSQL cluster, cuts them off
// from servers and from each other, kills them, and sees what becomes of their clients.
//
//	lab, err := fleet.Start(ctx, fleet.Config{Program: path})
//	defer lab.Close()
//	r, err := lab.SplitBrain(ctx, fleet.Split{})
//
// Every member reaches every server, and every other member, by way of package network, so that each can be cut off on its
// own. Nothing leaves the machine.
package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/fleet/network"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
	"fencepost/soak/writer"
)

// Config says what to start.
type Config struct {
	Program  string        // Fencepost
	Programs []string      // of the first members, in its place
	Members  int           // 0: three
	Standbys int           // 0: one
	Alone    bool          // the control: members do not know of each other, there is no [fleet]
	Peers    bool          // cancels by [peers]; with Alone
	Lines    []string      // of [fencepost], besides
	Fleet    []string      // of [fleet], besides
	State    bool          // members have their state files at Lab.StateFile, and the first one has nobody to join by
	Follows  bool          // on_promotion = "follow", for a failover that leaves the old primary running
	Network  network.Kind  // "": of ports
	Pace     time.Duration // from one transaction of a client of Write to its next; 0: 2 ms

	// Change, if not nil, may change the settings of the member with that index, before it starts for the first time.
	Change func(i int, settings product.Settings)
}

// User logs in everywhere without a password, and Admin to the console. The monitors' user may see what timeline a standby
// receives.
const (
	watcher  = "watcher"
	User     = "client"
	Admin    = "ops"
	Database = "fleet"
)

// Key is the secret key all members have, and Name the fleet's.
const (
	Key  = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
	Name = "lab"
)

// Lab is what Start started.
type Lab struct {
	Servers []*Server // the first primary, then its standbys
	Members []*Member
	Net     network.Network

	cluster *pgcluster.Cluster
	config  Config
	dir     string
	ports   []io.Closer // the reservations of the members' ports
}

// Server is one PostgreSQL server.
type Server struct {
	*pgcluster.Node
	Front string // where members reach it
}

// Start starts servers and members, and returns when every member has elected the primary and, if they make a fleet, knows of
// every other.
func Start(ctx context.Context, c Config) (_ *Lab, err error) {
	c.Members, c.Standbys = cmp.Or(c.Members, 3), cmp.Or(c.Standbys, 1)
	c.Pace = cmp.Or(c.Pace, fullPace)
	l := &Lab{config: c}
	if l.Net, err = network.Open(c.Network); err != nil {
		return nil, fmt.Errorf("start the fleet: %w", err)
	}
	if err := l.start(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("start the fleet: %w", err), l.Close())
	}
	return l, nil
}

func (l *Lab) start(ctx context.Context) (err error) {
	defer try.Catch(&err)
	l.dir = try.Get(os.MkdirTemp("", "fencepost-fleet-"))
	try.To(l.startServers(ctx))
	try.To(l.lay())
	var processes []*product.Fencepost
	for _, m := range l.Members {
		processes = append(processes, m.Fencepost)
	}
	try.To(product.StartAll(ctx, processes))
	return l.Whole(ctx, l.Servers[0])
}

func (l *Lab) startServers(ctx context.Context) (err error) {
	defer try.Catch(&err)
	l.cluster, err = pgcluster.Start(ctx, pgcluster.Options{Standbys: l.config.Standbys, Roles: []pgcluster.Role{{Name: User}, {Name: watcher, Attributes: "IN ROLE pg_read_all_stats"}}, Databases: []string{Database},
		Conf: map[string]string{"max_connections": "400", "autovacuum": "off", "log_connections": "off"}})
	try.To(err)
	for i, n := range l.cluster.Nodes {
		front := try.Get(l.Net.Server(serverName(i), n.Addr()))
		l.Servers = append(l.Servers, &Server{n, front})
	}
	return l.cluster.Primary().ExecIn(ctx, Database, "GRANT ALL ON SCHEMA public TO PUBLIC", writer.Table,
		"GRANT ALL ON written TO PUBLIC")
}

// serverName and memberName are the names of both in Net.
func serverName(i int) string { return string(rune('a' + i)) }
func memberName(i int) string { return "m" + strconv.Itoa(i+1) }

// ServerName is the name of a server in Net.
func (l *Lab) ServerName(s *Server) string { return serverName(slices.Index(l.Servers, s)) }

// lay makes the members' ports and settings.
func (l *Lab) lay() (err error) {
	defer try.Catch(&err)
	for i := range l.config.Members {
		m := &Member{PeerID: i + 1}
		ip := try.Get(l.Net.Host(memberName(i)))
		for _, addr := range []*string{&m.addr, &m.http, &m.bind} {
			*addr = try.Get(l.reserve(ip))
		}
		m.front = try.Get(l.Net.Member(memberName(i), m.bind))
		l.Members = append(l.Members, m)
	}
	for i, m := range l.Members {
		name := memberName(i)
		c := product.Config{Name: name, Program: l.config.Program, Dir: filepath.Join(l.dir, name), Session: true,
			Run: func(argv ...string) []string { return l.Net.Command(name, argv...) }}
		if i < len(l.config.Programs) {
			c.Program = l.config.Programs[i]
		}
		c.Started = func(p *program.Process) {
			l.Net.Runs(name, p.PID())
			go func() { // ends with the process
				<-p.Done()
				l.Net.Ran(p.PID())
			}()
		}
		try.To(os.MkdirAll(c.Dir, 0o700))
		c.Settings = try.Get(l.settings(m))
		if l.config.Change != nil {
			l.config.Change(i, c.Settings)
		}
		m.Fencepost = try.Get(product.Lay(c))
	}
	return nil
}

// settings are those of a member.
func (l *Lab) settings(m *Member) (product.Settings, error) {
	var hosts, join []string
	for _, s := range l.Servers {
		hosts = append(hosts, s.Front)
	}
	ip, port, _ := net.SplitHostPort(m.addr)
	number, _ := strconv.Atoi(port)
	own := product.Section{"listen_addr": ip, "listen_port": number, "admin_http": m.http, "admin_users": []string{Admin}, "auth_type": "trust",
		"log_connections": false, "log_disconnections": false, "log_format": "json", "so_reuseport": true}
	s := product.Settings{"fencepost": own,
		"shards": {"main": product.Section{"hosts": hosts, "monitor_user": watcher, "monitor_password": "any"}},
		"users":  {User: product.Section{"password": "any"}, Admin: product.Section{"password": "any"}}, "databases": {}, "peers": {}}
	for _, mode := range []string{"session", "transaction"} {
		s["databases"][mode] = product.Section{"shard": "main", "dbname": Database, "pool_mode": mode}
	}
	for _, o := range l.Members {
		if o != m {
			join = append(join, o.front)
			s["peers"][strconv.Itoa(o.PeerID)] = product.Section{"addr": o.addr}
		}
	}
	if l.config.Peers {
		own["peer_id"] = m.PeerID
	} else {
		delete(s, "peers")
	}
	s["fleet"] = product.FleetSection(Name, memberName(m.PeerID-1), m.PeerID, l.config.Members, m.bind, join)
	s["fleet"]["advertise"] = m.front
	s["fleet"]["secret_key"] = Key
	for section, lines := range map[string][]string{"fencepost": l.config.Lines, "fleet": l.config.Fleet} {
		if err := s.Add("[" + section + "]\n" + strings.Join(lines, "\n")); err != nil {
			return nil, err
		}
	}
	if l.config.Follows {
		s["shards"]["main"].(product.Section)["on_promotion"] = "follow"
	}
	if l.config.State {
		s["shards"]["main"].(product.Section)["state_file"] = l.StateFile(memberName(m.PeerID - 1))
		if m.PeerID == 1 {
			s["fleet"]["join"] = []string{}
		}
	}
	if l.config.Alone {
		delete(s, "fleet")
	}
	return s, nil
}

// StateFile is the path of a member's state file, where Config.State gives it one.
func (l *Lab) StateFile(member string) string { return filepath.Join(l.dir, member+".state") }

// reserve takes a port, for TCP and UDP, that a member finds free again when it is restarted, and returns its address at ip,
// which may have all ports for itself.
func (l *Lab) reserve(ip string) (addr string, err error) {
	port, held, err := pgcluster.ReservePort()
	if err != nil {
		return "", err
	}
	l.ports = append(l.ports, held)
	return net.JoinHostPort(ip, strconv.Itoa(port)), nil
}

// Whole waits until every member that runs has elected the server and knows of every other that runs.
func (l *Lab) Whole(ctx context.Context, primary *Server) error {
	var why error
	err := poll.EventuallyIn(ctx, func() (bool, error) {
		why = l.whole(ctx, primary)
		return why == nil, nil
	})
	if err != nil {
		return fmt.Errorf("the fleet does not become whole: %w", errors.Join(why, err))
	}
	return nil
}

func (l *Lab) whole(ctx context.Context, primary *Server) (err error) {
	defer try.Catch(&err)
	running := slices.DeleteFunc(slices.Clone(l.Members), func(m *Member) bool { return !m.Running() })
	for _, m := range running {
		row := try.Get(m.Shard(ctx))
		if row["elected"] != primary.Front {
			return fmt.Errorf("%s has elected %s: %v", m.Name, row["elected"], row)
		}
		if l.config.Alone {
			continue
		}
		alive := try.Get(m.alive(ctx))
		if alive != len(running) {
			return fmt.Errorf("%s knows of %d members of %d", m.Name, alive, len(running))
		}
	}
	return nil
}

// Close ends everything. The error says what a member that was not killed left behind or logged as an error.
func (l *Lab) Close() error {
	var g errgroup.Group
	for _, m := range l.Members {
		if m.Fencepost != nil {
			g.Go(m.end)
		}
	}
	err := g.Wait()
	if l.cluster != nil {
		err = errors.Join(err, l.cluster.Stop())
	}
	err = errors.Join(err, l.Net.Close())
	for _, p := range l.ports {
		err = errors.Join(err, p.Close())
	}
	return errors.Join(err, os.RemoveAll(l.dir))
}
