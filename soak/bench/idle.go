package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// idleClientsCommand is the first argument of this program when it runs as its own child to hold idle clients: a
// process may not have descriptors enough for all of them.
const idleClientsCommand = "idle-clients"

const (
	idleProcesses = 2
	idleReady     = "idle" // what a child prints, with the count, once all its clients are there
	idleAlive     = "alive"
)

// idleClients connects -n clients to -addr, has each run one query, says so on out, and holds them until in ends.
// Before it leaves it asks each client whether it is still being served.
func idleClients(args []string, in io.Reader, out io.Writer) error {
	fs := flag.NewFlagSet(idleClientsCommand, flag.ContinueOnError)
	addr := fs.String("addr", "", "host:port to connect to")
	n := fs.Int("n", 1, "clients")
	if err := fs.Parse(args); err != nil {
		return errUsage
	}
	program.RaiseDescriptorLimit()
	clients := make([]*client, *n)
	err := concurrently(*n, func(i int) error {
		c, err := dial(context.Background(), *addr)
		if err != nil {
			return fmt.Errorf("client %d of %d: %w", i, *n, err)
		}
		clients[i] = c
		return c.query("SELECT 1")
	})
	if err != nil {
		return err
	}
	fmt.Fprintln(out, idleReady, *n)
	if _, err := io.Copy(io.Discard, in); err != nil {
		return err
	}
	err = concurrently(*n, func(i int) error {
		defer clients[i].close()
		return clients[i].query("SELECT 1")
	})
	if err == nil {
		fmt.Fprintln(out, idleAlive, *n)
	}
	return err
}

// concurrently calls f for 0 to n-1, a few at a time, until one fails.
func concurrently(n int, f func(int) error) error {
	var g errgroup.Group
	g.SetLimit(16)
	for i := range n {
		g.Go(func() error { return f(i) })
	}
	return g.Wait()
}

// memoryResult is what the idle clients of one arm cost.
type memoryResult struct {
	Arm       string  `json:"arm"`
	Clients   int     `json:"clients"`
	Before    int64   `json:"rss_before_bytes"`
	With      int64   `json:"rss_with_clients_bytes"`
	PerClient float64 `json:"bytes_per_client"`
	Live      float64 `json:"live_bytes_per_client"`
	After     int64   `json:"rss_after_bytes"`
	Slowest   float64 `json:"slowest_query_during_logins_ms"`
	Error     string  `json:"error,omitempty"` // then the figures are void
}

// measureMemory starts a fresh process of the arm, so that no earlier load has grown its memory, lets a few clients
// come and go, so that its code and first buffers are there, and compares its resident memory without and with n
// idle clients that have each run a query.
func (l *lab) measureMemory(ctx context.Context, arm string, n int) (res memoryResult, err error) {
	defer try.Catch(&err)
	res = memoryResult{Arm: arm, Clients: n}
	p := try.Get(l.start(ctx, arm, world{}, nil))
	defer p.stop()
	try.To(fillPool(ctx, p.addr, l.opts.pool))
	// The profile that liveHeap asks for makes more of the program resident, so the first figure comes from a twin.
	twin := try.Get(l.start(ctx, arm, world{}, nil))
	defer twin.stop()
	try.To(fillPool(ctx, twin.addr, l.opts.pool))
	live := try.Get(twin.liveHeap(ctx))
	res.Before = try.Get(rss(p.proc.PID()))
	ctx, cancel := context.WithCancel(ctx) // kills the holders
	defer cancel()
	var holders []*holder
	res.Slowest = figures.Milliseconds(try.Get(slowestQuery(ctx, p.addr, func() (err error) {
		holders, err = holdIdle(ctx, p.addr, n)
		return err
	})))
	try.To(poll.For(ctx, 3*time.Second))
	res.With = try.Get(rss(p.proc.PID()))
	res.PerClient = float64(res.With-res.Before) / float64(n)
	res.Live = (try.Get(p.liveHeap(ctx)) - live) / float64(n)
	for _, h := range holders {
		if err := h.finish(); err != nil {
			return res, fmt.Errorf("idle clients of %s: %w", arm, err)
		}
	}
	try.To(poll.For(ctx, 11*time.Second))
	res.After, err = rss(p.proc.PID())
	return res, err
}

// fillPool runs enough slow queries at once that the pool opens all its server connections, and then some clients
// more one after another.
func fillPool(ctx context.Context, addr string, pool int) error {
	g, ctx := errgroup.WithContext(ctx)
	for range 4 * pool {
		g.Go(func() error { return visit(ctx, addr, "SELECT pg_sleep(0.1)", (*client).close) })
	}
	return g.Wait()
}

// holder is a child process with idle clients.
type holder struct {
	wait func() error
	in   io.WriteCloser
	out  *bufio.Scanner
}

// holdIdle starts the children and returns when all clients are idle. The end of ctx kills them.
func holdIdle(ctx context.Context, addr string, n int) (holders []*holder, err error) {
	defer try.Catch(&err)
	for i := range idleProcesses {
		cmd := exec.CommandContext(ctx, try.Get(os.Executable()), idleClientsCommand, "-addr", addr, "-n", fmt.Sprint((n+i)/idleProcesses))
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
		cmd.Stderr = os.Stderr
		h := &holder{wait: sync.OnceValue(cmd.Wait), in: try.Get(cmd.StdinPipe()), out: bufio.NewScanner(try.Get(cmd.StdoutPipe()))}
		try.To(cmd.Start())
		context.AfterFunc(ctx, func() { _ = h.wait() })
		holders = append(holders, h)
	}
	for _, h := range holders {
		if err := h.expect(idleReady); err != nil {
			return nil, fmt.Errorf("connect %d idle clients: %w", n, err)
		}
	}
	return holders, nil
}

func (h *holder) expect(word string) error {
	if h.out.Scan() && strings.HasPrefix(h.out.Text(), word+" ") {
		return nil
	}
	return errors.Join(fmt.Errorf("the process that holds them said %q in place of %q", h.out.Text(), word), h.out.Err())
}

// finish lets the child ask its clients for a sign of life and end.
func (h *holder) finish() error {
	return errors.Join(h.in.Close(), h.expect(idleAlive), h.wait())
}
