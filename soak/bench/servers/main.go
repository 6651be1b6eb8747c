// Command servers measures what Fencepost's own queries cost PostgreSQL, and how soon it notices a promotion, beside the last release
// and PgBouncer. It fails if an aim is missed.
package main

import (
	"context"
	"fmt"
	"math"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/fetch"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/try"
)

type scene struct {
	name string
	play func(context.Context, *beside.Lab, arms[string]) []figure
}

var scenes = append([]scene{
	{"members-1", inTurn(probes(1))},
	{"members-3", inTurn(probes(3))},
	{"members-12", inTurn(probes(12))},
	{"catalogs", inTurn(catalogReads)},
	{"shards", idleShards},
	{"promotion-3", compareTimes(3, mistakenPromotion)},
	{"promotion-12", compareTimes(12, mistakenPromotion)},
	{"failover-3", compareTimes(3, failover)},
	{"catalog-add-column", inTurn(migration{statement: addColumn, maxRatio: 1.5}.measure)},
	{"catalog-add-trigger", inTurn(migration{statement: addTrigger, maxPercentForReads: 10}.measure)},
	{"catalog-heavy-load", manyDatabases{statementsASecond: heavyLoad}.compareReleases},
	{"catalog-light-load", manyDatabases{statementsASecond: lightLoad}.compareReleases},
	{"catalog-heavy-load-settings", manyDatabases{statementsASecond: heavyLoad}.compareSettings},
	{"catalog-light-load-settings", manyDatabases{statementsASecond: lightLoad}.compareSettings},
}, spreadScenes()...)

// arms has one value for this tree and one for the last release.
type arms[T any] struct{ present, released T }

// figure is one row of the result. An aim of 0 is none, and a value of NaN was not measured.
type figure struct {
	name                 string
	value, released, aim float64
}

// measure plays a scene with one program, and leaves figure.released empty.
type measure func(ctx context.Context, l *beside.Lab, binary string) []figure

func main() {
	beside.Main("bench-servers", scenes, func(s scene) string { return s.name }, playAndReport)
}

func playAndReport(ctx context.Context, l *beside.Lab, s scene) (problems figures.Problems) {
	fmt.Printf("\n%s\n", s.name)
	released, _, err := fetch.Release(fetch.LastRelease)
	try.To(err)
	table := figures.Table{Head: []string{"", "this tree", fetch.LastRelease, "aim"}, FirstNumber: 1}
	for _, f := range s.play(ctx, l, arms[string]{l.Program, released}) {
		aim := ""
		if f.aim != 0 {
			aim = rounded(f.aim)
			problems.If(f.value > f.aim, "%s: %s is %s, and the aim %s", s.name, f.name, rounded(f.value), aim)
		}
		table.Add(f.name, rounded(f.value), rounded(f.released), aim)
	}
	fmt.Print(table.Text("  "))
	return problems
}

func rounded(v float64) string {
	if math.IsNaN(v) {
		return ""
	}
	return fmt.Sprintf("%.3g", v)
}

func inTurn(m measure) func(context.Context, *beside.Lab, arms[string]) []figure {
	return func(ctx context.Context, l *beside.Lab, binaries arms[string]) []figure {
		return withReleased(m(ctx, l, binaries.present), m(ctx, l, binaries.released))
	}
}

// withReleased fills in the release's values of the same figures.
func withReleased(present, released []figure) []figure {
	for i, f := range released {
		present[i].released = f.value
	}
	return present
}
