// Package pgcluster runs real PostgreSQL for tests, the demo and the benchmarks: one primary, any number of streaming
// standbys, any version from 12 on.
//
//	c := pgcluster.New(t, pgcluster.Options{Version: "18", Standbys: 1})
//	conn, err := c.Primary().Connect(ctx, "postgres")
//
// Servers listen on 127.0.0.1 and on a unix socket in a folder of their own, run as the user postgres when we are root,
// do not wait for the disk, and start in a fraction of a second: initdb runs once per version, every cluster is a copy of
// its result with a system identifier of its own. They are stopped by process id, and by a small watching shell should
// this process be killed.
//
// Nothing here is safe for concurrent use on one Node; different nodes may be driven from different goroutines.
package pgcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// Superuser is the role every server has; over the unix socket it needs no password.
const Superuser = "postgres"

// Options says what to start. The zero value is one server of DefaultVersion that trusts everybody.
type Options struct {
	Version  string            // major version, "12" to "19"; "" for DefaultVersion
	Standbys int               // streaming standbys beside the primary
	Conf     map[string]string // settings of postgresql.conf, unquoted; they override the ones made here, on all nodes

	Auth      string   // pg_hba method for TCP: "trust" (default), "password", "md5", "scram-sha-256"
	HBA       []string // lines of pg_hba.conf that come before the ones made here
	Roles     []Role
	Databases []string // created on the primary, owned by Superuser

	Dir string // where the cluster's own folder is made; "" for a file system in memory or the folder for temporary files

	// Upstream, if not nil, is asked once for each node, before it first starts, at which host:port the nodes that follow it
	// are to reach it.
	Upstream func(*Node) (addr string, err error)
}

// Role is a login role to create.
type Role struct {
	Name       string
	Password   string // "" for none
	Encryption string // how the server keeps it: "scram-sha-256" (default) or "md5"
	Attributes string // appended to CREATE ROLE, for example "SUPERUSER" or "CONNECTION LIMIT 3"
}

// Cluster is one replication group. Stop ends it.
type Cluster struct {
	Nodes []*Node // in the order they were started; Nodes[0] is the first primary
	Dir   string  // everything the cluster has on disk; removed by Stop

	opts       Options
	as         account
	binDir     string
	primary    *Node
	promotions sync.Mutex   // two nodes may be promoted at once
	end        func() error // of the sentinel
}

// TB is what New needs of testing.TB.
type TB interface {
	Helper()
	Name() string
	Context() context.Context
	Cleanup(func())
	Failed() bool
	Logf(format string, args ...any)
	Skipf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// New starts a cluster for a test, fails the test if that is impossible and stops the cluster when the test ends. The
// servers' logs are printed if the test failed. ForTest says what becomes of a version that is not available.
func New(tb TB, opts Options) *Cluster {
	tb.Helper()
	opts.Version = ForTest(tb, opts.Version)
	c, err := Start(tb.Context(), opts)
	if err != nil {
		tb.Fatalf("pgcluster: %v", err)
	}
	tb.Cleanup(func() {
		if tb.Failed() {
			for _, n := range c.Nodes {
				tb.Logf("log of PostgreSQL %s, end:\n%s", n.Name, program.Tail(n.Log(), 40))
			}
		}
		if err := c.Stop(); err != nil {
			tb.Logf("pgcluster: stop: %v", err)
		}
	})
	return c
}

// Start starts a cluster and returns when the primary takes writes and every standby streams and has replayed what was
// written so far. What it began is undone when it fails or ctx ends. The first start of a version also runs
// initdb. Where FENCEPOST_PG is set it is the version of every cluster.
func Start(ctx context.Context, opts Options) (_ *Cluster, err error) {
	defer try.Catch(&err)
	binDir := try.Get(Find(cmp.Or(Override(), opts.Version)))
	as := account{try.Get(program.ServerAccount())}
	from := try.Get(template(ctx, binDir, as))
	dir := try.Get(os.MkdirTemp(cmp.Or(opts.Dir, workDir()), "fencepost-pg-"))
	c := &Cluster{Dir: dir, opts: opts, as: as, binDir: binDir}
	if err := c.start(ctx, from); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context, template string) (err error) {
	defer try.Catch(&err)
	c.end = try.Get(startSentinel(c.Dir))
	try.To(c.as.own(c.Dir))
	try.To(c.lay(ctx, template))
	try.To(c.Nodes[0].Start(ctx))
	g, gctx := errgroup.WithContext(ctx)
	for _, n := range c.Nodes[1:] {
		g.Go(func() error { return n.Start(gctx) })
	}
	g.Go(func() error { return c.populate(gctx) })
	try.To(g.Wait())
	return c.CatchUp(ctx)
}

// newNode adds a node that has a name, a port and no data directory yet.
func (c *Cluster) newNode() (*Node, error) {
	port, held, err := ReservePort()
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("n%d", len(c.Nodes))
	n := &Node{
		Name: name, Host: "127.0.0.1", Port: port, SocketDir: c.Dir, DataDir: filepath.Join(c.Dir, name), BinDir: c.binDir,
		c: c, held: held, upstream: net.JoinHostPort("127.0.0.1", strconv.Itoa(port)),
	}
	c.Nodes = append(c.Nodes, n)
	if c.opts.Upstream != nil {
		n.upstream, err = c.opts.Upstream(n)
	}
	return n, err
}

// lay makes the data directories: the template's copy for the primary, copies of that for the standbys.
func (c *Cluster) lay(ctx context.Context, template string) (err error) {
	defer try.Catch(&err)
	c.primary = try.Get(c.newNode())
	try.To(clone(ctx, template, c.primary.DataDir, c.as))
	try.To(renumber(c.primary.DataDir))
	for range c.opts.Standbys {
		n := try.Get(c.newNode())
		try.To(clone(ctx, c.primary.DataDir, n.DataDir, c.as))
		try.To(n.configure())
		try.To(n.follow(c.primary))
	}
	return c.primary.configure()
}

// populate creates the roles and databases that the options ask for.
func (c *Cluster) populate(ctx context.Context) error {
	var sql []string
	for _, r := range c.opts.Roles {
		name := pgx.Identifier{r.Name}.Sanitize()
		enc := cmp.Or(r.Encryption, "scram-sha-256")
		pw := "NULL"
		if r.Password != "" {
			pw = quote(r.Password)
		}
		sql = append(sql, "SET password_encryption = "+quote(enc), "CREATE ROLE "+name+" LOGIN PASSWORD "+pw+" "+r.Attributes)
	}
	for _, db := range c.opts.Databases {
		sql = append(sql, c.primary.CreateDatabase(db))
	}
	if len(sql) == 0 {
		return nil
	}
	return c.primary.Exec(ctx, sql...)
}

// Primary is the node that was promoted last, at first Nodes[0]; when that one is made to follow another, it is the other
// one. It is the cluster's own bookkeeping: nobody is asked, and the node may be stopped.
func (c *Cluster) Primary() *Node { return c.primary }

// Standbys are all nodes but the primary.
func (c *Cluster) Standbys() []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return n == c.primary })
}

// CatchUp waits until every running node that follows the primary has replayed what the primary has written by now, or
// until ctx ends.
func (c *Cluster) CatchUp(ctx context.Context) (err error) {
	defer try.Catch(&err)
	// Where the next record would go is not always a place that replay reaches (behind a switch of segments it is not),
	// so a record is written and flushed first.
	try.To(c.primary.Exec(ctx, "SELECT pg_logical_emit_message(true, 'fencepost', 'catch up')"))
	var lsn string
	try.To(c.primary.QueryRow(ctx, "SELECT pg_current_wal_flush_lsn()::text", &lsn))
	for _, n := range c.Standbys() {
		if n.following != c.primary || !n.Running() || n.Frozen() {
			continue
		}
		conn := try.Get(n.Connect(ctx, "postgres"))
		err = poll.Until(ctx, pollEvery, func() (ok bool, err error) {
			err = conn.QueryRow(ctx, `SELECT coalesce(pg_last_wal_replay_lsn() >= $1::text::pg_lsn, false)
				AND EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')`, lsn).Scan(&ok)
			return ok, err
		})
		conn.Close(ctx)
		if err != nil {
			return fmt.Errorf("standby %s did not reach %s: %w\n%s", n.Name, lsn, err, program.Tail(n.Log(), 10))
		}
	}
	return nil
}

// Stop ends all servers at once, without a checkpoint, and removes the cluster's folder. It waits for the processes to be
// gone; one that does not go within 10 s is killed. It is safe to call again.
func (c *Cluster) Stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var g errgroup.Group
	for _, n := range c.Nodes {
		g.Go(func() error { return n.discard(ctx) })
	}
	err := g.Wait()
	if c.end != nil {
		err = errors.Join(err, c.end())
		c.end = nil
	}
	return errors.Join(err, os.RemoveAll(c.Dir))
}

func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
