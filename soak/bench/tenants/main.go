// Command tenants measures how well pools share one limit of server connections, through Fencepost and through PgBouncer. It fails if
// Fencepost logs in too often or lets a pool starve. docs/dev/benchmark.md describes the method.
package main

import (
	"context"
	"fmt"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/figures"
)

func main() { beside.Main("bench-tenants", scenes, scene.name, playAndReport) }

func playAndReport(ctx context.Context, l *beside.Lab, s scene) (problems figures.Problems) {
	fmt.Printf("\n%s: %d of %d pools are busy, and share %d connections\n", s.name(), s.busy, s.pools, s.limit)
	// They take turns, because the logins of one can use all of the CPU.
	theirs := play(ctx, l, s, startPgBouncer)
	ours := play(ctx, l, s, startFencepost)
	fmt.Print(report(ours, theirs))
	for _, missed := range ours.misses(s) {
		problems = append(problems, s.name()+": "+missed)
	}
	return problems
}
