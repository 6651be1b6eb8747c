// Command overload measures what clients see when slow work fills a pool of ten. It runs each scene through PgBouncer, through Fencepost
// as it is by default, and with quick_pool_size on one and on two event loops. Further scenes have real drivers' pools as their clients.
// It fails if an aim is missed. docs/dev/benchmark.md describes the method.
package main

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/try"
)

func main() {
	beside.Main("bench-overload", scenes, func(s scene) string { return s.name }, playAndReport)
}

func playAndReport(ctx context.Context, programs *beside.Lab, s scene) (problems figures.Problems) {
	l := &lab{programs}
	fmt.Printf("\n%s: %s\n", s.name, s.about)
	if s.realPools != nil {
		fmt.Print(reportRealPools(s, l.playWithRealPools(ctx, s), &problems))
		return problems
	}
	fmt.Print(report(s, try.Get(l.playOnAllArms(ctx, s)), &problems))
	return problems
}

// playOnAllArms returns the results in the order of the arms. They run at the same time unless the scene needs the CPU.
func (l *lab) playOnAllArms(ctx context.Context, s scene) ([]result, error) {
	results := make([]result, len(arms))
	var playing errgroup.Group
	if s.needsCPU {
		playing.SetLimit(1)
	}
	for i, a := range arms {
		playing.Go(func() (err error) {
			defer try.Catch(&err)
			results[i] = l.play(ctx, s, a)
			return ctx.Err()
		})
	}
	return results, playing.Wait()
}
