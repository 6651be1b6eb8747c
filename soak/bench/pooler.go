package main

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"fencepost/soak/rig/pgbouncer"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
)

// What every arm serves: one database under one name, one user.
const (
	database = "bench"
	role     = "postgres"
	password = "bench" // with -auth
)

// pooler is a running arm. For the arm direct it is PostgreSQL, of which no process is measured.
type pooler struct {
	arm       string
	world     world
	database  string             // the name that clients ask for
	server    string             // where it connects to
	trips     *tripCounter       // nil unless that is a counter
	addr      string             // host:port for clients
	dir       string             // of its Unix socket
	proc      *program.Process   // nil for direct
	fencepost *product.Fencepost // nil where it is another pooler, or none
}

// stop avoids SIGINT, at which pg_doorman starts a successor that would outlive the benchmark.
func (p *pooler) stop() {
	if p.proc != nil {
		_ = p.proc.Stop(syscall.SIGTERM, 2*time.Second) // how it ends is not measured
	}
}

// lab is what the arms are started from.
type lab struct {
	opts      options
	dir       string // working folder, removed at the end; everybody may read it
	account   *syscall.Credential
	cluster   *pgcluster.Cluster
	pair      testcert.Pair      // of the poolers; empty without -tls
	watched   *pgcluster.Cluster // see startWatched
	cores     cores
	pgbouncer []string   // its command line
	fencepost string     // binary of this tree
	bare      string     // the program test/bare, if the run needs it
	saturator *saturator // while a world needs it
	env       []string
}

// start starts an arm, a fresh process each time, and returns once it answers a query. Unless trips is nil it reaches the server through that.
func (l *lab) start(ctx context.Context, arm string, w world, trips *tripCounter) (_ *pooler, err error) {
	defer try.Catch(&err)
	server := l.cluster.Primary().Addr()
	if arm == armDirect {
		return &pooler{arm: arm, world: w, database: w.database(), addr: server}, nil
	}
	if w.saturates {
		server = l.saturator.addr
	}
	if trips != nil {
		server = trips.Addr().String()
	}
	w.auth = cmp.Or(w.auth, l.opts.auth)
	p := &pooler{arm: arm, world: w, database: database, server: server, trips: trips, dir: try.Get(program.Folder(l.dir, arm, l.account))}
	switch {
	case isPgBouncer(arm):
		try.To(l.startPgBouncer(p, p.dir))
	case isLimit(arm):
		try.To(l.startLimit(p))
	case arm == armOther:
		try.To(l.startFencepost(ctx, p, p.dir, l.opts.other, variants[armFencepost]))
	case ofThisTree(arm):
		try.To(l.startFencepost(ctx, p, p.dir, l.fencepost, variants[arm]))
	default:
		try.To(l.startPeer(p))
	}
	err = p.proc.Await(ctx, 15*time.Second, func(ctx context.Context) error { return visit(ctx, p.addr, "SELECT 1", (*client).close) })
	if err == nil && arm == armContainer && product.LoopKind(p.proc.PID()) != "aio" {
		err = fmt.Errorf("%s runs on epoll, since this system forbids aio: name the other arms with -arms", arm)
	}
	if err == nil && l.opts.fifo {
		err = realtime(p.proc.PID())
	}
	if err != nil {
		p.stop()
		return nil, err
	}
	return p, nil
}

// maxClientConn leaves room for every measurement and for the harness's own connections.
func (l *lab) maxClientConn() int { return max(l.opts.maxClients(), l.opts.idle) + 500 }

func (l *lab) startPgBouncer(p *pooler, dir string) (err error) {
	if p.addr, _, err = pgcluster.FreeAddr(); err != nil {
		return err
	}
	more := l.pgbouncerTLS()
	if p.world.searchPath {
		more += "track_extra_parameters = IntervalStyle, search_path\n"
	}
	more += "[databases]\n"
	for i := range p.world.pools {
		more += fmt.Sprintf("%s = host=127.0.0.1 port=%d dbname=%s user=%s\n", poolName(i), netip.MustParseAddrPort(p.server).Port(), database, role)
	}
	argv := l.cores.command(p.arm, append(slices.Clone(l.pgbouncer), "-q")...)
	p.proc, err = pgbouncer.Start(pgbouncer.Config{Name: p.arm, Argv: argv, Dir: dir, Addr: p.addr, Server: p.server,
		Database: fmt.Sprintf("%s dbname=%s user=%s", database, p.world.database(), role), User: role, Password: password, Env: l.env, As: l.account, More: fmt.Sprintf(`admin_users = %s
pool_mode = transaction
max_prepared_statements = 200
default_pool_size = %d
max_client_conn = %d
logfile = %s
unix_socket_dir = %s
auth_type = %s
%s`, role, l.opts.pool, l.maxClientConn(), filepath.Join(dir, "clients.log"), dir, p.world.auth, more)})
	return err
}

// startPeer runs a program that writes another pooler's settings and replaces itself with that pooler.
func (l *lab) startPeer(p *pooler) (err error) {
	var port int
	if p.addr, port, err = pgcluster.FreeAddr(); err != nil {
		return err
	}
	path, err := filepath.Abs(l.opts.peers[p.arm])
	if err != nil {
		return err
	}
	env := append(slices.Clone(l.env), fmt.Sprint("PORT=", port), fmt.Sprint("SERVER_PORT=", netip.MustParseAddrPort(p.server).Port()),
		"SERVER_DATABASE="+p.world.database(), "AUTH_TYPE="+p.world.auth,
		fmt.Sprint("POOL_SIZE=", l.opts.pool), fmt.Sprint("MAX_CLIENTS=", l.maxClientConn()), "TLS_CERT="+l.pair.Cert, "TLS_KEY="+l.pair.Key)
	p.proc, err = program.Start(program.Command{Name: p.arm, Argv: []string{path}, Env: env, Dir: p.dir, Log: filepath.Join(p.dir, "log"), As: l.account})
	return err
}

// variant is what arms of Fencepost differ in. Other arms have at most loads.
type variant struct {
	loops int
	role  string // of the host, "": as the options say
	fence string // of the database, "": the default
	line  string // of [fencepost]
	loads string // that it is for: they bring it into a run, and it takes part in no others unless -arms names it; "": any
}

func (v variant) isFor(load string) bool { return slices.Contains(expand(list(v.loads)), load) }

const uring = `event_loop = "io_uring"`

var variants = map[string]variant{
	armFencepost: {loops: 1}, armFencepostAA: {loops: 1}, armLoops2: {loops: 2}, armLoops4: {loops: 4}, armCore: {loops: 1}, armSet: {loops: 1},
	armAuto: {loops: 1, role: "auto"}, armAlways: {loops: 1, role: "auto", fence: "always"},
	armEpoll:     {loops: 1, line: `event_loop = "epoll"`, loads: "applications defaults"},
	armContainer: {loops: 1, line: `event_loop = "auto"`, loads: "select-16 select-64 read-write"},
	armUring:     {loops: 1, line: uring},
	armUringCore: {loops: 1, line: uring},
	armUnnamed:   {loops: 1, line: "prepare_unnamed = true", loads: "unnamed orm pipeline"},
	armDefer:     {loops: 1, line: "defer_begin = true", loads: "block read-write"},
	armFresh:     {loops: 1, line: `reads = "fresh"`, loads: "reads"},
	armResolve:   {loops: 1, line: "resolve_commits = true", loads: "commits"},
	armLimit:     {loads: "select-1 select-16 select-64 read-write block"},
	armLimitCore: {loads: "saturated"},
}

func isPgBouncer(arm string) bool {
	return arm == armPgBouncer || arm == armPgBouncerAA || arm == armPgBouncerCore
}

func ofThisTree(arm string) bool { return variants[arm].loops > 0 }

// startFencepost runs a binary with the metrics, the console and the logs on that a user would have on.
func (l *lab) startFencepost(ctx context.Context, p *pooler, dir, binary string, v variant) (err error) {
	served := product.Section{"shard": "main", "dbname": p.world.database(), "user": role}
	if v.fence != "" {
		served["fence"] = v.fence
	}
	own := product.Section{"auth_type": p.world.auth, "unix_socket_dir": dir, "admin_users": []string{role}, "pool_mode": "transaction", "default_pool_size": l.opts.pool,
		"max_client_conn": l.maxClientConn(), "event_loops": v.loops}
	if l.opts.tls {
		own["client_tls_sslmode"], own["client_tls_cert_file"], own["client_tls_key_file"] = "require", l.pair.Cert, l.pair.Key
	}
	settings := product.Settings{
		"fencepost": own,
		"shards":    {"main": product.Section{"hosts": []product.Section{{"addr": p.server, "role": cmp.Or(v.role, l.opts.hostRole)}}}},
		"users":     {role: product.Section{"password": password}},
		"databases": {database: served},
	}
	for i := range p.world.pools {
		settings["databases"][poolName(i)] = served
	}
	for i := range p.world.shards {
		name, n := fmt.Sprint("idle", i), l.watched.Nodes
		settings["shards"][name] = product.Section{"hosts": []string{n[0].Addr(), n[1].Addr(), n[2].Addr()}, "monitor_user": role}
		settings["databases"][name] = product.Section{"shard": name, "dbname": "postgres"}
	}
	if p.world.standby {
		settings["shards"]["main"] = product.Section{"hosts": []string{l.watched.Nodes[0].Addr(), l.watched.Nodes[1].Addr()}, "monitor_user": role}
	}
	if p.arm == armSet {
		v.line = strings.Join(l.opts.set, "\n")
	}
	if err := settings.Add("[fencepost]\n" + v.line); err != nil {
		return err
	}
	p.fencepost, err = product.Start(ctx, product.Config{Name: p.arm, Program: binary, Dir: dir, Env: l.env, Settings: settings,
		Session: p.world.standby, // a process that waits for a processor behind pgbench would miss reads_wait
		Run:     func(argv ...string) []string { return l.cores.command(p.arm, argv...) }})
	if err != nil {
		return err
	}
	p.addr, p.proc = p.fencepost.Addr, p.fencepost.Process()
	return nil
}

// cleanEnv is the environment without what libpq, Go's runtime or a pooler would take from it.
func cleanEnv() []string {
	return append(program.Environ("PG", "GO", "LC_", "LANG"), "LC_ALL=C", "PGPASSWORD="+password, "PGSSLMODE=disable", "PGGSSENCMODE=disable")
}
