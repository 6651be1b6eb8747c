package load

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"fencepost/soak/raw"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// start starts PostgreSQL and Fencepost. stop ends both.
func (r *run) start(ctx context.Context) (stop func() error, err error) {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	defer try.Catch(&err)
	r.say("preparing fencepost and PostgreSQL …")
	path := try.Get(product.Build(ctx, r.opts.Binary, r.dir, fmt.Sprint("-race=", r.opts.Race)))
	cluster := try.Get(startServer(ctx, r.opts.PostgreSQL, r.dbs))
	r.node = cluster.Primary()
	r.product, err = product.Start(ctx, product.Config{Program: path, Dir: r.dir, Settings: r.settings(smallPoolMin + 1), Line: r.log.line, Session: true})
	if err != nil {
		return nil, errors.Join(err, cluster.Stop())
	}
	r.addr = r.product.Addr
	r.say("fencepost listens on %s, metrics on http://%s/metrics, PostgreSQL %s on %s", r.addr, r.product.HTTP, r.opts.PostgreSQL, r.node.Addr())
	return func() error {
		p := r.product.Process()
		return errors.Join(p.Alive(), p.Stop(syscall.SIGTERM, 20*time.Second), cluster.Stop())
	}, nil
}

// warmUp has every pool used once and come to rest, so that what stays for ever (a lane for each pool) is there before
// the first count.
func (r *run) warmUp(ctx context.Context) (err error) {
	defer try.Catch(&err)
	r.began = time.Now()
	for i := range r.dbs {
		for _, u := range users {
			for range 2 * r.opts.Loops { // a pool's clients go to its loops in turn
				try.To(r.firstUse(ctx, &r.dbs[i], u))
			}
		}
	}
	try.Get(r.product.Console(ctx, "SHOW POOLS"))
	r.aside.CloseAll()
	return r.rest(ctx)
}

// firstUse logs in, asks one question and leaves.
func (r *run) firstUse(ctx context.Context, d *database, user string) error {
	c, err := raw.Open(ctx, raw.Login{Addr: r.addr, User: user, Password: password(user), Database: d.name}, &r.aside)
	if err != nil {
		return fmt.Errorf("first login to %s as %s: %w", d.name, user, err)
	}
	defer c.Terminate()
	if _, err := c.Ask(patience, query("SELECT 1")); err != nil {
		return fmt.Errorf("first query in %s as %s: %w", d.name, user, err)
	}
	return nil
}

// rest waits until the idle server connections are closed (server_idle_timeout) and takes the samples that the end is
// compared with. The runtime has a goroutine more or less at times: the most of a few seconds counts.
func (r *run) rest(ctx context.Context) error {
	for looks := 0; looks < 8; {
		if !sleep(ctx, 400*time.Millisecond) {
			return ErrInterrupted
		}
		s, err := r.look(ctx)
		switch {
		case err != nil:
			return err
		case time.Since(r.began) > time.Minute:
			return fmt.Errorf("fencepost does not come to rest before the load: %d server connections, %d clients; %s", s.Servers, s.Clients, r.clientsNow())
		case s.Servers > r.restingServers() || s.Clients > 0:
			looks, r.base = 0, sample{}
			continue
		}
		looks++
		s.Goroutines, s.Actors, s.FDs = max(s.Goroutines, r.base.Goroutines), max(s.Actors, r.base.Actors), max(s.FDs, r.base.FDs)
		r.base = s
	}
	var err error
	r.base.Live, err = r.liveHeap(ctx)
	return err
}

// restingServers is how many server connections stay open when nobody works (min_pool_size).
func (r *run) restingServers() int {
	n := 0
	for _, d := range r.dbs {
		n += d.minPoolSize * len(users)
	}
	return n
}
