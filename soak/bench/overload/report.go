package main

import (
	"fmt"
	"math"
	"slices"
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

// reportRealPools is report for a scene with real pools.
func reportRealPools(s scene, loads []*pooledLoad, problems *figures.Problems) string {
	table := figures.Table{FirstNumber: 2,
		Head: []string{"pool", "requests", "fast median, ms", "longest, ms", "unanswered", "errors", "overtook"}}
	for _, p := range loads {
		table.Add(p.library, p.style.name, milliseconds(p.quantile(0.5)), milliseconds(p.quantile(1)),
			p.unanswered(), len(p.failures.All()), p.overtook)
		missed := p.miss()
		problems.If(missed != "", "%s, %s, %s: %s", s.name, p.library, p.style.name, missed)
	}
	return table.Text("  ")
}

// never is the time of a fast request that has failed, or was not answered during its scene.
const never = time.Duration(math.MaxInt64)

func milliseconds(d time.Duration) string {
	if d == never {
		return "no answer"
	}
	return fmt.Sprint(d.Milliseconds())
}

func (p *pooledLoad) unanswered() int { return fastRequests - len(p.took) }

func (p *pooledLoad) quantile(q float64) time.Duration {
	missing := slices.Repeat([]time.Duration{never}, p.unanswered())
	return figures.Quantile(slices.Concat(p.took, missing), q)
}

// miss says how the aim was missed, or returns "".
func (p *pooledLoad) miss() string {
	failures := p.failures.All()
	switch {
	case len(failures) > 0:
		return fmt.Sprintf("%d errors, the first: %v", len(failures), failures[0])
	case p.quantile(0.5) >= maxFastMedian:
		return fmt.Sprintf("the median is not under %v", maxFastMedian)
	case p.overtook <= fastRequests/2:
		return "too few requests have overtaken, so the median is not that of a congested pool"
	}
	return ""
}
