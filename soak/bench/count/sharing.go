package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

const (
	cacheLineBytes     = 64
	tracedTransactions = 12
)

// footprint has the cache lines that were used, each with the address of one instruction that used it.
type footprint struct{ touched, written map[uint64]uint64 }

// findSharing traces one client on each of two event loops. It fails if one always writes a cache line that the other always touches.
func (l *lab) findSharing(ctx context.Context) {
	s := readSymbols(l.program)
	f, process := l.startTraced()
	defer process.Kill() //nolint:errcheck // How it ends is not measured.
	trace := process.Log()
	defer os.Remove(trace)
	stopDiscarding := poll.Start(0, time.Second, func(context.Context) { _ = os.Truncate(trace, 0) })
	defer stopDiscarding()
	try.To(process.Listening(ctx, waitLimit, f.Addr))
	// New clients go to the loops in turn. If these two were on one loop, they would share its memory, and the run would fail.
	clients := []*client{connect(ctx, f.Addr), connect(ctx, f.Addr)}
	// Overlapping transactions give each loop a server connection of its own.
	for _, r := range simple("BEGIN; SELECT 1", "COMMIT") {
		for _, c := range clients {
			c.send(r)
		}
	}
	awaitCatalog(ctx, f, clients[0])
	stopDiscarding()

	var problems figures.Problems
	for _, load := range l.loads {
		if load.reconnects { // Logins share the listener and the counts of clients by design.
			continue
		}
		a := steadyFootprint(ctx, clients[0], load, trace, s)
		b := steadyFootprint(ctx, clients[1], load, trace, s)
		shared := append(conflicts(a, b, s), conflicts(b, a, s)...)
		fmt.Printf("%s: the loops write %d and %d cache lines, with %d conflicts\n", load.name, len(a.written), len(b.written), len(shared))
		problems.If(len(a.written) == 0 || len(b.written) == 0, "%s: nothing was traced", load.name)
		problems.If(len(shared) > 0, "%s: the loops share memory", load.name)
		fmt.Print(strings.Join(shared, ""))
	}
	try.To(problems.Err())
}

// startTraced does not use product.Start, whose time limit is too short for a traced program. The process's log is the trace.
func (l *lab) startTraced() (*product.Fencepost, *program.Process) {
	config := l.config("traced", l.server.Addr(), "event_loops = 2\ncatalog_interval = \"10m\"")
	config = underValgrind(config, "--tool=lackey", "--basic-counts=no", "--trace-mem=yes")
	f := try.Get(product.Lay(config))
	argv := config.Run(l.program, "serve", "-c", f.File)
	env := append(config.Env, product.StateIn(config.Dir))
	return f, try.Get(program.Start(program.Command{Name: f.Name, Argv: argv, Env: env, Log: f.LogFile()}))
}

// steadyFootprint returns what all traced transactions have in common. It samples each request separately, because a whole transaction
// can take so long that every sample would contain the same timers.
func steadyFootprint(ctx context.Context, c *client, l load, trace string, s symbols) footprint {
	c.prepare(l)
	c.run(ctx, l, tracedTransactions)
	var byRequest []footprint
	for range tracedTransactions {
		try.To(ctx.Err())
		for i, r := range c.nextTransaction(l) {
			sample := traceRequest(c, r, trace, s)
			if i == len(byRequest) {
				byRequest = append(byRequest, sample)
			}
			byRequest[i].intersect(sample)
		}
	}
	all := byRequest[0]
	for _, f := range byRequest[1:] {
		maps.Copy(all.touched, f.touched)
		maps.Copy(all.written, f.written)
	}
	return all
}

func traceRequest(c *client, r request, trace string, s symbols) footprint {
	try.To(os.Truncate(trace, 0))
	c.send(r)
	// A request's work goes on after its answer has left. It is over when the loop has answered another request.
	c.send(request{&pgproto3.Sync{}})
	return parseTrace(string(try.Get(os.ReadFile(trace))), s)
}

// intersect removes the lines that other has not used in the same way.
func (f footprint) intersect(other footprint) {
	maps.DeleteFunc(f.touched, func(line, _ uint64) bool { return other.touched[line] == 0 })
	maps.DeleteFunc(f.written, func(line, _ uint64) bool { return other.written[line] == 0 })
}

// parseTrace reads lackey's lines. "I  address,size" is an instruction, and " L", " S" and " M" are what it loads, stores and modifies.
func parseTrace(trace string, s symbols) footprint {
	f := footprint{touched: map[uint64]uint64{}, written: map[uint64]uint64{}}
	var instruction uint64
	for text := range strings.Lines(trace) {
		kind, rest, _ := strings.Cut(strings.TrimSpace(text), " ")
		hex, decimal, _ := strings.Cut(strings.TrimSpace(rest), ",")
		address, addressErr := strconv.ParseUint(hex, 16, 64)
		size, sizeErr := strconv.ParseUint(decimal, 10, 64)
		switch {
		case addressErr != nil || sizeErr != nil: // This is a line of Fencepost's log.
		case kind == "I":
			instruction = address
		case !s.isIncidental(instruction):
			for line := address &^ (cacheLineBytes - 1); line < address+size; line += cacheLineBytes {
				f.touched[line] = instruction
				if kind != "L" {
					f.written[line] = instruction
				}
			}
		}
	}
	return f
}

func conflicts(writer, other footprint, s symbols) (found []string) {
	for _, line := range slices.Sorted(maps.Keys(writer.written)) {
		if toucher := other.touched[line]; toucher != 0 {
			found = append(found, fmt.Sprintf("  %#x: written by %s, touched by %s\n", line, s.function(writer.written[line]), s.function(toucher)))
		}
	}
	return found
}
