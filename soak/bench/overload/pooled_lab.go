package main

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"time"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
)

// This file sets up the scenes with real pools. pooled_load.go has their requests.

// library is a real pool. Only one that sends no pings by default is ever configured, and then sends them.
type library struct {
	pools.Kind
	isConfigured bool
}

func (l library) String() string {
	if l.isConfigured {
		return l.Name + ", with pings"
	}
	return l.Name
}

func libraries() (all []library) {
	for _, kind := range pools.Kinds {
		all = append(all, library{Kind: kind})
	}
	return append(all, library{Kind: pools.PsycopgPool, isConfigured: true}, library{Kind: pools.SQLAlchemyOnPsycopg3, isConfigured: true})
}

// playWithRealPools returns a finished load for each style and library.
func (l *lab) playWithRealPools(ctx context.Context, s scene) (loads []*pooledLoad) {
	for _, how := range styles {
		loads = append(loads, l.playInStyle(ctx, s, how)...)
	}
	return loads
}

// playInStyle runs all libraries at the same time, each through a Fencepost of its own.
func (l *lab) playInStyle(ctx context.Context, s scene, how style) (loads []*pooledLoad) {
	cluster := l.startServer(ctx, s)
	defer cluster.Stop() //nolint:errcheck // Its data is of no further use.
	server := cluster.Primary()
	createTables(ctx, server)
	try.To(server.ExecIn(ctx, database, "GRANT ALL ON SCHEMA public TO "+user, "SET ROLE "+user, ledger.Table, pools.Schema))
	try.To(server.Exec(ctx, "ALTER TABLE ledger ADD id serial"))

	for _, lib := range libraries() {
		fencepost, login := l.initFencepost(ctx, s, server.Addr())
		defer fencepost.Kill() //nolint:errcheck // How it ends is not measured.
		pool := try.Get(lib.Open(pools.Config{Login: login, Configured: lib.isConfigured, Dir: l.Dir, SlowSQL: s.realPools.sql}))
		defer pool.Close()
		loads = append(loads, &pooledLoad{library: lib, style: how, scene: s, pool: pool, fencepost: fencepost})
	}
	for _, p := range loads {
		p.warmUp(ctx)
	}

	limited, end := context.WithTimeout(ctx, s.duration+drainLimit)
	defer end()
	var running sync.WaitGroup
	for i, p := range loads {
		// The applications take turns, so that they do not compete for the CPU.
		delay := fastPause * time.Duration(i) / time.Duration(len(loads))
		running.Go(func() { p.run(limited, delay) })
	}
	if s.lock != "" {
		holdLock(ctx, server, s)
	}
	running.Wait()
	for _, p := range loads {
		p.overtook = int(try.Get(p.fencepost.Metrics(ctx)).Sum("fencepost_pool_quick_assignments_total"))
	}
	return loads
}

// initFencepost starts a Fencepost with the settings that its command init writes, except for the ports and the size of the pool.
func (l *lab) initFencepost(ctx context.Context, s scene, server string) (*product.Fencepost, pools.Login) {
	const password = "app-password"
	dir := try.Get(program.Folder(l.Dir, "fencepost", nil))
	ca := testcert.New(testcert.Folder(dir))
	certificate := ca.Issue("pooler", nil)
	passfile := filepath.Join(dir, "pgpass")
	try.To(os.WriteFile(passfile, []byte("*:*:*:*:"+password+"\n"), 0o600))

	settings := try.Get(product.Init(ctx, l.Program, filepath.Join(dir, "init.toml"),
		"--hosts", server, "--user", user, "--password", password, "--tls-cert", certificate.Cert, "--tls-key", certificate.Key))
	delete(settings["fencepost"], "listen_port")
	delete(settings["fencepost"], "admin_http")
	settings["fencepost"]["default_pool_size"] = smallPoolSize
	if s.realPools.followsInsert {
		// While the catalog is being read, any statement may call lastval() for all that Fencepost knows, and so runs on the kept
		// connection. This makes that moment last.
		settings["fencepost"]["max_catalog_bytes"] = 1
	}
	started := try.Get(product.Start(ctx, product.Config{Program: l.Program, Dir: dir, Settings: settings}))
	return started, pools.Login{Addrs: []string{started.Addr}, User: user, Database: database, Application: "web", CA: ca.CA, Passfile: passfile}
}
