package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

const (
	rounds    = 9
	roundTime = 1500 * time.Millisecond
)

// arm is a Fencepost with its clients. Its pool has a connection for each client.
type arm struct {
	loops, clientCount int

	fencepost *product.Fencepost
	console   *product.Console
	clients   []*client

	// These have a value for each round. All but the rate are per transaction.
	rate, cpuMicros, waits, wakeups []float64
}

// compareLoops times one and two event loops. The second arm is the same as the first, and shows the noise.
func (l *lab) compareLoops(ctx context.Context) {
	arms := []*arm{{loops: 1, clientCount: 16}, {loops: 1, clientCount: 16}, {loops: 2, clientCount: 16}, {loops: 2, clientCount: 32}}
	fake := startFake(ctx, l.server.Addr())
	for i, a := range arms {
		settings := fmt.Sprintf("event_loops = %d\ndefault_pool_size = %d", a.loops, a.clientCount)
		a.fencepost = try.Get(product.Start(ctx, l.config(fmt.Sprint("arm", i), fake, settings)))
		defer a.fencepost.Kill() //nolint:errcheck // How it ends is not measured.
		a.console = a.fencepost.OpenConsole()
		for range a.clientCount {
			a.clients = append(a.clients, connect(ctx, a.fencepost.Addr))
		}
		awaitCatalog(ctx, a.fencepost, a.clients[0])
		a.run(ctx, roundTime/2)
	}
	for round := range rounds {
		for i := range arms {
			arms[(round+i)%len(arms)].measureRound(ctx)
		}
	}
	kind := try.Get(arms[0].console.Run(ctx, "SHOW LOOPS"))[0]["kind"]
	fmt.Printf("Medians of %d rounds on %s. CPU, waits and wake-ups are per transaction.\n", rounds, kind)
	fmt.Print(armsTable(arms).Text(""))
}

func (a *arm) measureRound(ctx context.Context) {
	pid := a.fencepost.Process().PID()
	before := try.Get(a.console.Run(ctx, "SHOW LOOPS"))
	cpuBefore := try.Get(pgcluster.CPUTime(pid))
	transactions := float64(a.run(ctx, roundTime))
	cpu := try.Get(pgcluster.CPUTime(pid)) - cpuBefore
	after := try.Get(a.console.Run(ctx, "SHOW LOOPS"))

	a.rate = append(a.rate, transactions/roundTime.Seconds())
	a.cpuMicros = append(a.cpuMicros, float64(cpu.Microseconds())/transactions)
	a.waits = append(a.waits, (sum(after, "waits")-sum(before, "waits"))/transactions)
	a.wakeups = append(a.wakeups, (sum(after, "wakeups")-sum(before, "wakeups"))/transactions)
}

// run keeps all clients busy with point SELECTs.
func (a *arm) run(ctx context.Context, duration time.Duration) (transactions int) {
	end := time.Now().Add(duration)
	var group errgroup.Group
	for _, c := range a.clients {
		transactions -= c.transactions
		group.Go(func() (err error) {
			defer try.Catch(&err)
			for time.Now().Before(end) {
				c.run(ctx, loads[0], 1)
			}
			return nil
		})
	}
	try.To(group.Wait())
	for _, c := range a.clients {
		transactions += c.transactions
	}
	return transactions
}

func sum(rows []product.Row, column string) (total float64) {
	for _, row := range rows {
		total += try.Get(strconv.ParseFloat(row[column], 64))
	}
	return total
}

// armsTable divides each arm's CPU time by that of the first arm in the same round.
func armsTable(arms []*arm) figures.Table {
	median := func(values []float64, decimals int) string {
		return fmt.Sprintf("%.*f", decimals, figures.Quantile(values, 0.5))
	}
	table := figures.Table{Head: []string{"loops", "clients", "tps", "CPU µs", "ratio", "range", "waits", "wake-ups"}, FirstNumber: 1}
	for _, a := range arms {
		var ratios []float64
		for round, cpu := range a.cpuMicros {
			ratios = append(ratios, cpu/arms[0].cpuMicros[round])
		}
		spread := fmt.Sprintf("%.2f to %.2f", slices.Min(ratios), slices.Max(ratios))
		table.Add(a.loops, a.clientCount, median(a.rate, 0), median(a.cpuMicros, 2), median(ratios, 2), spread,
			median(a.waits, 3), median(a.wakeups, 4))
	}
	return table
}
