package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// cost is what a package or a test has taken in all runs together.
type cost struct {
	seconds float64
	runs    int
}

// slowest prints the count packages that took longest, and as many tests. Subtests are listed too, because the time of a test does
// not include its parallel subtests.
func slowest(runs io.Reader, out io.Writer, count int) error {
	packages, tests := map[test]cost{}, map[test]cost{}
	err := readEvents(runs, func(e event) {
		if e.Action != passed && e.Action != failed {
			return
		}
		t := e.test()
		costs := tests
		if t.name == "" {
			costs = packages
		}
		costs[t] = cost{seconds: costs[t].seconds + e.Elapsed, runs: costs[t].runs + 1}
	})
	printSlowest(out, "package", packages, count)
	printSlowest(out, "test", tests, count)
	return err
}

func printSlowest(out io.Writer, heading string, costs map[test]cost, count int) {
	sorted := slices.SortedFunc(maps.Keys(costs), func(a, b test) int {
		return cmp.Or(cmp.Compare(costs[b].seconds, costs[a].seconds), strings.Compare(a.String(), b.String()))
	})
	fmt.Fprintf(out, "seconds  runs  %s\n", heading)
	for _, t := range sorted[:min(count, len(sorted))] {
		fmt.Fprintf(out, "%7.0f  %4d  %s\n", costs[t].seconds, costs[t].runs, t)
	}
}
