package main

import (
	"fmt"
	"time"

	"fencepost/soak/rig/figures"
)

// The aims of the arms with quick_pool_size.
const (
	maxFastMedian = 50 * time.Millisecond
	// minSlowShare and maxSlowdown compare with Fencepost without the setting: the throughput, and the longest request.
	minSlowShare, maxSlowdown = 0.6, 2
	// minUsefulRate is 70 % of what ten connections can do with the storm's statements.
	minUsefulRate = 0.7 * 25
)

// report returns the table of a scene, and adds missed aims to problems.
func report(s scene, results []result, problems *figures.Problems) string {
	table := figures.Table{FirstNumber: 2,
		Head: []string{"application", "through", "answers a second", "median, ms", "longest, ms", "given up", "errors", "pooler's MiB"}}
	for i, app := range s.applications {
		for j, a := range arms {
			o := results[j].outcomes[i]
			table.Add(app.label, a.name, fmt.Sprintf("%.1f", o.throughput()), o.quantile(0.5).Milliseconds(), o.quantile(1).Milliseconds(),
				len(o.givenUp.All()), len(o.failures.All()), results[j].peakBytes>>20)
			if a.quickSize == 0 {
				continue
			}
			if missed := o.miss(app.aim, results[baseline].outcomes[i]); missed != "" {
				*problems = append(*problems, fmt.Sprintf("%s, %s, %s: %s", s.name, app.label, a.name, missed))
			}
		}
	}
	return table.Text("  ")
}

func (o *outcome) throughput() float64 { return float64(len(o.inWindow.All())) / o.window.Seconds() }

func (o *outcome) quantile(q float64) time.Duration { return figures.Quantile(o.took.All(), q) }

// miss says how an aim was missed, or returns "".
func (o *outcome) miss(a aim, without *outcome) string {
	failures := o.failures.All()
	switch {
	case len(failures) > 0:
		return fmt.Sprintf("%d errors, the first: %v", len(failures), failures[0])
	case len(o.took.All()) == 0:
		return "no request was answered"
	case a == staysFast && o.quantile(0.5) >= maxFastMedian:
		return fmt.Sprintf("the median is not under %v", maxFastMedian)
	case a == keepsItsShare && o.throughput() < minSlowShare*without.throughput():
		return fmt.Sprintf("it keeps less than %.0f %% of its throughput", 100*minSlowShare)
	case a == keepsItsShare && o.quantile(1) > maxSlowdown*without.quantile(1):
		return fmt.Sprintf("its longest request takes more than %d times as long as without the setting", maxSlowdown)
	case a == doesUsefulWork && o.throughput() < minUsefulRate:
		return fmt.Sprintf("fewer than %.1f requests a second are answered", minUsefulRate)
	case a == recovers && len(o.givenUp.All()) > 0:
		return "clients still give up"
	}
	return ""
}
