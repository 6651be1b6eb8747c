// Package demo runs Fencepost's main job on one machine: a real primary and two streaming standbys, a fleet of three
// Fenceposts in front of them, clients that write and read through all of them, and after a while the end of the primary.
//
// It is the command fencepost demo. The members are processes of the same program, which package product starts.
package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"fencepost/soak/rig/pgcluster"
)

// Options of a demo.
type Options struct {
	Out       io.Writer
	Terminal  bool            // Out is one, so that a line can be replaced
	Port      int             // of the first member, and the next ones of the others; free ones are taken for those in use
	Clients   int             // sample clients, spread over the members; a quarter of them, at least one, only reads
	Program   string          // the file of Fencepost, which the members run; required
	PgBouncer string          // the program to compare with; "": none
	For       time.Duration   // 0: until ctx ends
	Failover  time.Duration   // when the primary is killed; 0: only when asked
	Again     <-chan struct{} // each value asks for a failover; nil: none
}

const (
	user     = "app"
	password = "demo"
	// adminUser uses the console and the status page.
	adminUser = "ops"
	poolSize  = 4
	members   = 3
)

// stage is what a running demo consists of.
type stage struct {
	*screen
	options Options
	cluster *pgcluster.Cluster
	members [members]member
	tally   *tally
	bouncer *bouncer // nil: no comparison
	// adminPassword is drawn for each run, because every user of the machine can reach the ports.
	adminPassword string
}

// Run runs the demo until ctx ends, and removes everything it made.
func Run(ctx context.Context, o Options) (err error) {
	if o.For > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.For)
		defer cancel()
	}
	s := &stage{screen: &screen{out: o.Out, isTerminal: o.Terminal}, options: o, tally: newTally(), adminPassword: rand.Text()}
	dir, err := os.MkdirTemp("", "fencepost-demo-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	s.say("Starting PostgreSQL: a primary and two streaming standbys …")
	began := time.Now()
	s.cluster, err = pgcluster.Start(ctx, pgcluster.Options{Standbys: 2, Auth: "scram-sha-256", Databases: []string{"app"},
		Roles: []pgcluster.Role{{Name: user, Password: password, Attributes: "SUPERUSER"}}})
	if err != nil {
		return unlessEnded(ctx, fmt.Errorf("start PostgreSQL: %w", err))
	}
	defer func() {
		s.say("Stopping PostgreSQL …")
		err = errors.Join(err, s.cluster.Stop())
	}()
	s.say("  %s is the primary, %s and %s are standbys (%.1f s)", s.cluster.Nodes[0].Addr(), s.cluster.Nodes[1].Addr(),
		s.cluster.Nodes[2].Addr(), time.Since(began).Seconds())

	s.place()
	s.say("Starting a fleet of %d Fenceposts, whose settings list the three servers without roles (%s) …", members, filepath.Join(dir, "m1.toml"))
	fleet, err := s.startMembers(ctx, dir)
	if err != nil {
		return unlessEnded(ctx, err)
	}
	defer func() { err = errors.Join(err, s.stopMembers(fleet)) }()
	if err := setUp(ctx, s.port(0)); err != nil {
		return unlessEnded(ctx, err)
	}
	if o.PgBouncer != "" {
		b := new(bouncer)
		defer func() { err = errors.Join(err, b.stop()) }()
		if err := b.start(ctx, o.PgBouncer, s.cluster.Primary().Addr()); err != nil {
			s.say("The demo goes on without PgBouncer: %v", err)
		} else {
			s.bouncer = b
		}
	}
	s.banner(dir)
	return s.play(ctx)
}

// unlessEnded drops an error that Ctrl-C has caused.
func unlessEnded(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil //nolint:nilerr // Ctrl-C is how the demo ends
	}
	return err
}

const columns = 80

// wrap breaks long lines between words, and keeps their indent.
func wrap(text string) (out string) {
	for line := range strings.SplitSeq(text, "\n") {
		indent := len(line) - len(strings.TrimLeft(line, " *"))
		for len(line) > columns {
			at := strings.LastIndexByte(line[:columns+1], ' ')
			if at <= indent {
				break
			}
			out, line = out+line[:at]+"\n", strings.Repeat(" ", indent)+line[at+1:]
		}
		out += line + "\n"
	}
	return out
}

func (s *stage) banner(dir string) {
	m := s.members
	s.say(`
The members listen on 127.0.0.1, ports %[1]d, %[8]d and %[9]d. %[2]d clients write and %[3]d read. With reads = "fresh", standbys answer them and miss no commit. `+
		`The pool size is %[4]d. Open the status page in a browser:

  http://%[6]s/login
  user %[10]s, password %[11]s

Or try in another terminal:

  export PGHOST=127.0.0.1 PGPORT=%[1]d PGUSER=app PGPASSWORD=%[5]s
  psql app                                         # as the clients do
  psql app_read -c 'SELECT pg_is_in_recovery()'    # on a standby
  pgbench -i app && pgbench -c 50 -T 10 app
  curl -s http://%[6]s/metrics | grep fencepost_shard

The console has a user of its own. SHOW HELP lists its commands:

  export PGUSER=%[10]s PGPASSWORD=%[11]s
  psql fencepost -c 'SHOW FLEET' -c 'SHOW READS'

The members' logs: %[7]s`, m[0].port, s.options.writers(), s.options.readers(), poolSize, password, m[0].http, filepath.Join(dir, "m*.log"),
		m[1].port, m[2].port, adminUser, s.adminPassword)
	s.say("The demo turns on resolve_commits, which is off by default. Without it, a client whose commit is interrupted by a failover " +
		"gets SQLSTATE 08007, and must check whether it committed.")
	if d := s.options.Failover; d > 0 {
		s.say("In %s the primary will be killed and a standby promoted.", d)
	}
	if s.options.Again != nil {
		s.say("Press Enter to start a failover at any time, as often as you like.")
	}
	s.say("Ctrl-C ends the demo and removes everything it made.\n")
	s.say("The status line shows the last second: the transactions that succeeded, the port of the server that took the writes, the share of the reads on standbys, and the time within which 99 %% ended (p99). " +
		"A client waits 50 ms between transactions, so these figures are no benchmark.\n")
}
