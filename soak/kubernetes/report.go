package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/figures"
)

// clockTime is in UTC, as the pods' logs are.
func clockTime(t time.Time) string { return t.UTC().Format("15:04:05.000") }

func (r request) describe() string {
	message := strings.Join(strings.Fields(r.err.Error()), " ")
	return fmt.Sprintf("%s, from %s to %s: %s", r.client, clockTime(r.from), clockTime(r.to), message)
}

func (s *result) summary() string {
	took := fmt.Sprintf("  %s took %.0f s", s.name, s.lasted.Seconds())
	if s.requests == 0 {
		return took
	}
	return fmt.Sprintf("%s: %d requests, %d failed, %d of them against the promise", took, s.requests, len(s.failed), len(s.unexcused()))
}

func (s *result) outcome() string {
	switch {
	case s.lasted == 0:
		return "NOT COMPLETED"
	case len(s.problems()) > 0:
		return "FAILED"
	default:
		return "passed"
	}
}

// report has a row for each stage, also for those that were planned and never began.
func (r *record) report(planned []stage) string {
	table := figures.Table{
		Head:        []string{r.kind, "result", "seconds", "requests", "failed", "against the promise", "longest request, ms"},
		FirstNumber: 2,
	}
	for _, s := range r.results {
		seconds := int(s.lasted.Round(time.Second).Seconds())
		table.Add(s.name, s.outcome(), seconds, s.requests, len(s.failed), len(s.unexcused()), s.longestRequest.Milliseconds())
	}
	for _, s := range planned {
		hasBegun := slices.ContainsFunc(r.results, func(begun *result) bool { return begun.name == s.name })
		if !hasBegun {
			table.Add(s.name, "not run", "", "", "", "", "")
		}
	}
	return table.Text("") + fmt.Sprintf("Writes: %d acknowledged, %d with an unknown outcome, %d lost, doubled or otherwise wrong.\n",
		r.acknowledgedWrites, r.unknownWrites, len(r.wrongWrites))
}

// listFailures has a line for each failed request.
func (r *record) listFailures() string {
	var text strings.Builder
	for _, s := range r.results {
		for _, failed := range s.failed {
			fmt.Fprintf(&text, "%s, %s: %s\n", r.kind, s.name, failed.describe())
		}
	}
	return text.String()
}
