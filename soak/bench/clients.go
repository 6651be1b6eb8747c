package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/poll"
)

var busyInSkew = [4]int{14, 3, 6, 1}

var megabyte = strings.Repeat(strings.Repeat("x", 99)+"\n", 10000)

// transact is one transaction of a part. It returns the server's process id, if it has asked for that.
func (c *client) transact(ctx context.Context, part string) (pid string, err error) {
	switch part {
	case "copy-in":
		_, err = c.conn.CopyFrom(ctx, strings.NewReader(megabyte), "COPY sink FROM STDIN WHERE false")
	case "copy-out":
		_, err = c.conn.CopyTo(ctx, io.Discard, "COPY (SELECT repeat('x', 99) FROM generate_series(1, 10000)) TO STDOUT")
	default:
		results, err := c.conn.Exec(ctx, "SELECT pg_backend_pid(), pg_sleep(0.002)").ReadAll()
		if err != nil {
			return "", err
		}
		pid = string(results[0].Rows[0][0])
	}
	return pid, err
}

// runLoad runs a cell. Clients that connect one after the other go to the loops in turn, so every fourth is on the same
// loop, of two or of four. In bursts these quarters take turns; skew keeps busyInSkew of each busy.
func (l *lab) runLoad(ctx context.Context, ld load) (res loadResult, err error) {
	if ld.Mode != "" {
		return l.runPgbench(ctx, ld)
	}
	if ld.part().saturates {
		return l.saturator.run(ld)
	}
	length := time.Duration(ld.seconds) * time.Second
	if ld.Clients == 0 {
		return rest(ctx, (length + knockPeriod - 1).Truncate(knockPeriod))
	}
	ctx, cancel := context.WithTimeout(ctx, length+answerLimit)
	defer cancel()
	clients := make([]*client, ld.Clients)
	pools := ld.part().pools
	for i := range clients {
		if clients[i], err = dialTo(ctx, ld.addr, map[bool]string{false: database, true: poolName(i)}[pools > 0]); err != nil {
			return res, err
		}
		defer clients[i].close()
	}
	if pools > 0 {
		return inTurn(clients, length)
	}
	if ld.Part == "copy-in" {
		err = clients[0].query("CREATE TABLE IF NOT EXISTS sink (line text)")
	}
	var mu sync.Mutex // guards res and the maps
	servers, served := map[string]bool{}, map[int]float64{}
	res.first = time.Now()
	for turn := 0; err == nil && time.Since(res.first) < length; turn++ {
		var g errgroup.Group
		for i, c := range clients {
			if ld.Part == "bursts" && i%4 != turn%4 || ld.Part == "skew" && i/4 >= busyInSkew[i%4] {
				continue
			}
			g.Go(func() error {
				for {
					began := time.Now()
					pid, err := c.transact(ctx, ld.Part)
					mu.Lock()
					res.latencies, servers[pid] = append(res.latencies, time.Since(began)), true
					served[i]++
					mu.Unlock()
					if err != nil || ld.Part == "bursts" || time.Since(res.first) >= length {
						return err
					}
				}
			})
		}
		err = g.Wait()
	}
	res.last, res.transactions, res.servers = time.Now(), int64(len(res.latencies)), len(servers)
	res.tps = float64(res.transactions) / res.last.Sub(res.first).Seconds()
	if counts := slices.Collect(maps.Values(served)); len(counts) > 0 {
		res.spread = slices.Max(counts) / slices.Min(counts)
	}
	slices.Sort(res.latencies)
	return res, err
}

// rest is no load. Each of its seconds counts as a transaction.
func rest(ctx context.Context, length time.Duration) (res loadResult, err error) {
	res = loadResult{first: time.Now(), transactions: int64(length.Seconds()), tps: 1}
	err = poll.For(ctx, length)
	res.last = res.first.Add(length)
	return res, err
}

// knockPeriod is that of the monitors' knocks. Those of a fresh process come all at once, so a shorter window has none of them or far too many.
const knockPeriod = 5 * time.Second

func account(i int) string {
	return fmt.Sprint("SELECT abalance FROM pgbench_accounts WHERE aid = ", i+1)
}

// inTurn has the clients run point SELECTs, 16 of them at a time.
func inTurn(clients []*client, length time.Duration) (res loadResult, err error) {
	var took [16][]time.Duration
	res.first = time.Now()
	err = concurrently(len(took), func(worker int) error {
		for time.Since(res.first) < length {
			for i := worker; i < len(clients); i += len(took) {
				began := time.Now()
				if err := clients[i].query(account(i)); err != nil {
					return err
				}
				took[worker] = append(took[worker], time.Since(began))
			}
		}
		return nil
	})
	res.last, res.latencies = time.Now(), slices.Concat(took[:]...)
	res.transactions, res.tps = int64(len(res.latencies)), float64(len(res.latencies))/res.last.Sub(res.first).Seconds()
	slices.Sort(res.latencies)
	return res, err
}

// slowestQuery runs queries on a session of its own until during returns.
func slowestQuery(ctx context.Context, addr string, during func() error) (slowest time.Duration, err error) {
	c, err := dial(ctx, addr)
	if err != nil {
		return 0, err
	}
	defer c.close()
	over := make(chan error, 1)
	go func() { over <- during() }()
	for err == nil {
		select {
		case err := <-over:
			return slowest, err
		case <-time.After(time.Millisecond):
			began := time.Now()
			err = c.query("SELECT 1")
			slowest = max(slowest, time.Since(began))
		}
	}
	<-over //nolint:errcheck // the query's error came first
	return 0, err
}

// liveHeap is what two collections leave; 0 for another pooler.
func (p *pooler) liveHeap(ctx context.Context) (float64, error) {
	if p.fencepost == nil {
		return 0, nil
	}
	for range 2 {
		if _, err := p.fencepost.Get(ctx, "/debug/pprof/heap?gc=1&debug=1"); err != nil {
			return 0, err
		}
	}
	m, err := p.fencepost.Metrics(ctx)
	return m.Sum("go_memstats_heap_alloc_bytes"), err
}
