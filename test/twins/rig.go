package twins

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

const maxPool = 3

// Rig is a server with the two databases, and a Fencepost with a pool of each size in front of one of them. It runs one
// script at a time, and leaves nothing of it that the next could notice.
type Rig struct {
	// Patience is how long an answer may take before it counts as missing.
	Patience time.Duration

	alwaysEnabled   []string          // settings that are on in every script
	inForce         map[string]string // what set has given the present Fencepost
	replayPaused    bool
	standby         bool
	cluster         *pgcluster.Cluster
	fencepost       *product.Fencepost
	console         *product.Console
	through, direct *database
	crowds          [maxPool + 1][]*client // for each pool as many clients as it has connections, and one for quick_pool_size
	jam             jam                    // of the present script
	spoiled         bool                   // a run was broken off, so Fencepost may still have some of it
	replayer        *client                // straight to the standby
	levelled        int                    // blocks that level has begun on the standby
	earlierReads    Reads                  // of the Fenceposts before the present one

	file    product.Settings // of Fencepost; settingsFile completes it
	process Process          // of the present Fencepost
	pacer   *pacer
	relays  []*relay // to the primary, and to the standby if there is one
}

// Start starts a server of a major version and the Fencepost in the file path, which keeps its files in dir. With a standby
// that has reads = "fresh". switches are settings to turn on for all scripts.
func Start(ctx context.Context, version, path, dir string, standby bool, switches ...string) (*Rig, error) {
	r := &Rig{Patience: 20 * time.Second, standby: standby, alwaysEnabled: switches, pacer: new(pacer)}
	if err := r.start(ctx, version, path, dir); err != nil {
		return nil, errors.Join(err, r.Stop())
	}
	return r, nil
}

func (r *Rig) start(ctx context.Context, version, path, dir string) (err error) {
	defer try.Catch(&err)
	options := pgcluster.Options{
		Version: version, Databases: []string{"through", "direct"},
		Roles: []pgcluster.Role{{Name: "own"}, {Name: user, Attributes: "CREATEROLE IN ROLE own"}},
		Conf: map[string]string{"autovacuum": "off", "synchronous_commit": "off", "search_path": defaultPath, "log_min_messages": "fatal",
			"max_wal_size": "128MB"},
	}
	if r.standby {
		// The WAL writer sends asynchronous commits on their way, and reads wait for it.
		options.Standbys, options.Conf["wal_writer_delay"], options.Conf["hot_standby_feedback"] = 1, "1ms", "on"
	}
	r.cluster = try.Get(pgcluster.Start(ctx, options))
	r.through, r.direct = try.Get(r.furnish(ctx, "through")), try.Get(r.furnish(ctx, "direct"))
	settings := product.Settings{
		// In turns, so that a client's next transaction meets another connection; with room for few statements, so that some go.
		"fencepost": {"auth_type": "trust", "admin_users": []string{"ops"}, "log_level": "warn", "server_round_robin": true, "max_prepared_statements": 6,
			"lastval_wait": shortLastvalWait, "tcp_socket_buffer": socketBuffer,
			"server_tls_sslmode": "disable"}, // The relay follows only messages, and the answer to an SSLRequest is none.
		"shards":    {},
		"databases": {},
		"users":     {user: product.Section{"password": "any"}, "ops": product.Section{"password": "any"}},
	}
	r.relays = []*relay{try.Get(startRelay(r.cluster.Primary().Addr(), r.pacer))}
	if r.standby {
		try.To(r.cluster.Primary().ExecIn(ctx, r.through.name, "GRANT EXECUTE ON FUNCTION pg_wal_replay_pause, pg_wal_replay_resume TO "+user))
		try.To(r.cluster.CatchUp(ctx))
		r.replayer = try.Get(login(r.cluster.Standbys()[0].Addr(), r.through.name, nil, time.Minute))
		r.relays = append(r.relays, try.Get(startRelay(r.cluster.Standbys()[0].Addr(), r.pacer)))
		settings["fencepost"]["reads"] = "fresh"
		settings["fencepost"]["reads_wait"] = "200ms"
	}
	for size := 1; size <= maxPool; size++ {
		settings["databases"][poolName(size)] = product.Section{"shard": "main", "dbname": r.through.name, "pool_size": size}
	}
	// One thing happens at a time, so further threads would only spin.
	r.fencepost = try.Get(product.Lay(product.Config{Program: path, Dir: dir, Settings: settings, Env: append(program.Environ("PG", "GOGC"), "GOMAXPROCS=1")}))
	r.file = settings
	r.console = r.fencepost.OpenConsole()
	r.pacer.console = r.fencepost.OpenConsole()
	r.spoiled = true // There is no earlier Fencepost to ask for its reads.
	return r.restart(ctx, Process{})
}

// settingsFile returns the settings for r.process.
func (r *Rig) settingsFile() string {
	var addrs []string
	for _, relay := range r.relays {
		if r.process.CutsAnswers {
			addrs = append(addrs, relay.listener.Addr().String())
		} else {
			addrs = append(addrs, relay.server)
		}
	}
	var hosts any
	switch primary := r.cluster.Primary(); {
	case r.standby:
		hosts = addrs
	case r.process.CutsAnswers:
		hosts = product.AnyRole(addrs[0])
	default:
		hosts = product.AnyRole(fmt.Sprint(primary.SocketDir, ":", primary.Port))
	}
	r.file["shards"]["main"] = product.Section{"hosts": hosts}
	delete(r.file["fencepost"], "max_catalog_bytes")
	if r.process.WithoutCatalog {
		r.file["fencepost"]["max_catalog_bytes"] = 1
	}
	return r.file.Text()
}

func poolName(size int) string { return fmt.Sprint("pool", size) }

func (r *Rig) furnish(ctx context.Context, name string) (_ *database, err error) {
	defer try.Catch(&err)
	server := r.cluster.Primary()
	try.To(server.ExecIn(ctx, name, append([]string{"ALTER DATABASE " + name + " OWNER TO " + user}, furniture...)...))
	outside := try.Get(login(server.Addr(), name, nil, time.Minute))
	return &database{addr: server.Addr(), name: name, outside: outside, spare: map[int][]*client{}}, nil
}

// restart gives the rig a Fencepost that has seen no script.
func (r *Rig) restart(ctx context.Context, process Process) (err error) {
	defer try.Catch(&err)
	if r.standby && !r.spoiled {
		r.earlierReads = try.Get(r.Reads(ctx))
	}
	r.disperse()
	try.To(r.fencepost.Kill())
	r.process = process
	try.To(r.fencepost.Rewrite(r.settingsFile()))
	try.To(r.fencepost.Start(ctx))
	for size := 1; size <= maxPool; size++ {
		// The first login with each startup packet takes a turn of the connections, which later ones do not.
		for _, startup := range startups[:roleLogin] {
			try.Get(login(r.fencepost.Addr, poolName(size), startup, time.Minute)).conn.Close()
		}
		for range size + 1 {
			r.crowds[size] = append(r.crowds[size], try.Get(login(r.fencepost.Addr, poolName(size), nil, time.Minute)))
		}
	}
	r.spoiled, r.levelled = false, 0
	r.inForce = defaultSettings()
	return nil
}

func (r *Rig) disperse() {
	r.console.Close()
	r.pacer.disconnect()
	for size, crowd := range r.crowds {
		for _, c := range crowd {
			c.conn.Close()
		}
		r.crowds[size] = nil
	}
}

// level makes the connections of a pool alike, all open and without statements or settings, so that a seed gives the same
// run alone as behind others.
func (r *Rig) level(ctx context.Context, s Script) (err error) {
	defer try.Catch(&err)
	r.jam = jam{}
	size := s.Pool
	process := s.Process
	process.WithoutCatalog = s.WithoutCatalog || slices.Contains(r.alwaysEnabled, withoutCatalog)
	if r.spoiled || s.NewProcess || process != r.process {
		try.To(r.restart(ctx, process))
	}
	try.To(r.enable(ctx, s.Enabled))
	if s.NewServerConnections {
		try.Get(r.console.Run(ctx, "RECONNECT "+poolName(size)))
	}
	try.To(r.crowd(size, size, "BEGIN; DEALLOCATE ALL"))
	try.To(r.crowd(size, size, "COMMIT"))
	if r.standby {
		r.levelled += size
		for _, sql := range []string{"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY /* fencepost: standby */", "DEALLOCATE ALL", "COMMIT"} {
			try.To(r.crowd(size, size, sql))
		}
	}
	return r.settle(ctx, size, 0, 0)
}

// cutAnswers gives the relays a seed, or 0 for no cuts.
func (r *Rig) cutAnswers(seed uint64) {
	for _, relay := range r.relays {
		relay.seed.Store(seed)
	}
}

// occupyingBegin takes a server connection at once. A BEGIN by itself might be deferred.
const occupyingBegin = "BEGIN; SHOW port"

// crowd has n clients that are in no script send a Query, one after the other.
func (r *Rig) crowd(size, n int, sql string) error {
	return r.commandEach(r.crowds[size][:n], sql)
}

func (r *Rig) commandEach(clients []*client, sql string) error {
	for _, c := range clients {
		c.patience = r.Patience
		if _, err := c.command(sql); err != nil {
			return fmt.Errorf("take or free a connection of the pool: %w", err)
		}
	}
	return nil
}

// settle waits until a pool has a script's clients and no others, and has finished what it does behind an answer or a
// client that left: every connection is idle, but for those that are held.
func (r *Rig) settle(ctx context.Context, size, clients, held int) error {
	var pool product.Row
	count := func(column string) int {
		n, _ := strconv.Atoi(pool[column])
		return n
	}
	err := poll.Within(ctx, r.Patience, time.Millisecond, func() (_ bool, err error) {
		pool, err = r.pool(ctx, size)
		return count("cl_active") == len(r.crowds[size])+clients && count("sv_active") <= held+int(r.jam.taken.Load()) &&
			count("cl_waiting")+count("sv_used")+count("sv_being_canceled")+count("sv_login") == 0, err
	})
	if err != nil {
		return fmt.Errorf("the pool does not come to rest with %d clients, %d of them in transactions: %v: %w", len(r.crowds[size])+clients, held, pool, err)
	}
	return nil
}

// pool is a row of SHOW POOLS.
func (r *Rig) pool(ctx context.Context, size int) (product.Row, error) {
	return showPool(ctx, r.console, size)
}

func showPool(ctx context.Context, console *product.Console, size int) (product.Row, error) {
	rows, err := console.Run(ctx, "SHOW POOLS")
	for _, row := range rows {
		if row["database"] == poolName(size) {
			return row, nil
		}
	}
	return nil, err
}

// Stop ends Fencepost and the server. Errors in Fencepost's log are its error.
func (r *Rig) Stop() (err error) {
	if r.fencepost != nil {
		r.disperse()
		err = errors.Join(r.fencepost.Kill(), r.fencepost.Errors())
	}
	for _, d := range []*database{r.through, r.direct} {
		if d != nil {
			d.close()
		}
	}
	if r.replayer != nil {
		r.replayer.conn.Close()
	}
	if r.cluster != nil {
		err = errors.Join(err, r.cluster.Stop())
	}
	for _, relay := range r.relays {
		relay.stop()
	}
	return err
}
