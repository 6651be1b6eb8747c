package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// counterCells are the loads under which syscalls and allocations are counted.
var counterCells = []cell{{Mode: "simple", Clients: 16}, {Mode: "simple", Clients: 64}, {Mode: "extended", Clients: 64}, {Mode: "prepared", Clients: 64}}

// allocationFree are the named loads under which they are counted too.
const allocationFree = "block unnamed"

// countResult is what one transaction costs in steady state. Fields are -1 where they could not be counted.
type countResult struct {
	cell
	Arm         string             `json:"arm"`
	Relayed     bool               `json:"behind_the_relay,omitempty"` // then it has round trips in place of system calls
	RoundTrips  float64            `json:"round_trips_per_request"`
	Syscalls    float64            `json:"syscalls_per_tx"`
	ByName      map[string]float64 `json:"syscalls_by_name,omitempty"`
	Allocations float64            `json:"allocations_per_tx"` // Fencepost's heap objects, net of what Background names
	Background  float64            `json:"allocations_per_second_idle"`
	Why         string             `json:"not_counted,omitempty"`
}

// count runs a load of its own, since counting costs the pooler time, and looks at the middle of it: all clients are
// logged in, and none has left.
func (l *lab) count(ctx context.Context, p *pooler, planned countResult, window time.Duration) (r countResult, err error) {
	defer try.Catch(&err)
	const settle = time.Second
	r = planned
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var res loadResult
	var pgbench errgroup.Group
	pgbench.Go(func() (err error) { // ends at the latest with ctx
		res, err = l.runPgbench(ctx, load{cell: r.cell, addr: p.addr, database: p.database, seconds: int((window + 2*settle).Seconds()), threads: l.opts.threads, sampling: 1})
		return err
	})
	try.To(poll.For(ctx, settle))

	before := try.Get(p.mallocs(ctx))
	tr := tracer{}
	defer tr.close()
	var traceErr error
	if !r.Relayed { // the relay changes how much a pooler finds to do at each wake-up
		traceErr = tr.start(p.proc.PID())
	}
	from, trips := time.Now(), p.trips.count()
	try.To(poll.For(ctx, window))
	to, calls, trips := time.Now(), tr.read(), p.trips.count()-trips
	mallocs := try.Get(p.mallocs(ctx)) - before

	try.To(pgbench.Wait())
	tx := float64(res.endedBetween(from, to))
	if tx == 0 || res.first.After(from) || res.last.Before(to) {
		return r, errors.New("the load did not run all through the time of counting")
	}
	switch {
	case r.Relayed:
		r.RoundTrips = float64(trips) / tx / float64(max(1, r.part().requests))
	case traceErr != nil:
		r.Why = traceErr.Error()
	default:
		r.Syscalls, r.ByName = calls[""]/tx, map[string]float64{}
		for name, n := range calls {
			if name != "" && n/tx >= 0.05 {
				r.ByName[name] = n / tx
			}
		}
	}
	if p.fencepost != nil {
		// Right behind the load the monitors do not rest yet.
		var perFetch float64
		perFetch, r.Background = p.idleMallocs(ctx)
		r.Allocations = max(0, (mallocs-perFetch-r.Background*to.Sub(from).Seconds())/tx)
	}
	return r, nil
}

// mallocs is how many objects the process has allocated; 0 for another pooler. The profile has the exact number from before its own
// work. /metrics reads it at some point in the middle of thousands of its own allocations.
func (p *pooler) mallocs(ctx context.Context) (float64, error) {
	if p.fencepost == nil {
		return 0, nil
	}
	text, err := p.fencepost.Get(ctx, "/debug/pprof/allocs?debug=1")
	if err != nil {
		return 0, err
	}
	_, text, _ = strings.Cut(text, "\n# Mallocs = ")
	text, _, _ = strings.Cut(text, "\n")
	return strconv.ParseFloat(text, 64)
}

// idleMallocs measures, without load, the cost of asking for the number and the process's own rate. It fails by package try.
func (p *pooler) idleMallocs(ctx context.Context) (perFetch, perSecond float64) {
	try.Get(p.mallocs(ctx)) // the first fetch may still set things up
	first, second := try.Get(p.mallocs(ctx)), try.Get(p.mallocs(ctx))
	perFetch = second - first
	try.To(poll.For(ctx, time.Second))
	return perFetch, max(0, try.Get(p.mallocs(ctx))-second-perFetch)
}

// tracer counts a process's system calls with the kernel's own counters, which cost the process little.
type tracer map[string][]int // by system call, "" for all: descriptors of perf events, one per thread

// tracedSyscalls are those a pooler may use on its way; the rest only shows in the sum.
var tracedSyscalls = []string{"sendto", "recvfrom", "read", "write", "writev", "epoll_wait", "epoll_pwait", "epoll_ctl",
	"futex", "nanosleep", "io_uring_enter", "io_submit"}

// start starts counting for all threads of a process, and those they start. It needs root and tracefs.
func (t tracer) start(pid int) (err error) {
	defer try.Catch(&err)
	all := try.Get(tracepoint("raw_syscalls/sys_enter"))
	for _, tid := range threads(pid) {
		t[""] = append(t[""], try.Get(openCounter(all, tid)))
		for _, name := range tracedSyscalls {
			id, err := tracepoint("syscalls/sys_enter_" + name)
			if err != nil {
				continue // this kernel does not have it
			}
			if fd, err := openCounter(id, tid); err == nil {
				t[name] = append(t[name], fd)
			}
		}
	}
	return nil
}

// tracepoint is the kernel's number for an event.
func tracepoint(name string) (uint64, error) {
	const tracefs = "/sys/kernel/tracing"
	read := func() ([]byte, error) { return os.ReadFile(filepath.Join(tracefs, "events", name, "id")) }
	b, err := read()
	if errors.Is(err, fs.ErrNotExist) {
		// Not mounted, perhaps. perf mounts it in the same way.
		if entries, _ := os.ReadDir(tracefs); len(entries) == 0 && unix.Mount("tracefs", tracefs, "tracefs", 0, "") == nil {
			b, err = read()
		}
	}
	if err != nil {
		return 0, fmt.Errorf("count system calls: %w", err)
	}
	return strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
}

func openCounter(id uint64, tid int) (int, error) {
	attr := unix.PerfEventAttr{Type: unix.PERF_TYPE_TRACEPOINT, Config: id, Bits: unix.PerfBitInherit}
	attr.Size = uint32(unsafe.Sizeof(attr))
	fd, err := unix.PerfEventOpen(&attr, tid, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
	if err != nil {
		return -1, fmt.Errorf("count system calls of thread %d: %w", tid, err)
	}
	return fd, nil
}

func (t tracer) read() map[string]float64 {
	calls := map[string]float64{}
	for name, fds := range t {
		for _, fd := range fds {
			var b [8]byte
			if k, err := unix.Read(fd, b[:]); err == nil && k == len(b) {
				calls[name] += float64(binary.NativeEndian.Uint64(b[:]))
			}
		}
	}
	return calls
}

func (t tracer) close() {
	for _, fds := range t {
		for _, fd := range fds {
			_ = unix.Close(fd)
		}
	}
}
