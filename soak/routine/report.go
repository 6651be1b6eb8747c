package routine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/figures"
)

func (s *stage) summary() string {
	var requests, forbidden, allowed int
	for c, t := range s.tallies {
		requests += t.requests
		if s.promise.covers(c) {
			forbidden += len(t.failures)
		} else {
			allowed += len(t.failures)
		}
	}
	return fmt.Sprintf("%s: %d requests, %d failed that must not, %d that may, %d server logins", s.name, requests, forbidden, allowed, s.serverLogins)
}

// report has a table with a row for each client, and a column for each kind of stage.
func (r *record) report() string {
	var kinds []string
	logins := map[string]int{}
	sharedLocks := 0
	for _, s := range r.stages {
		if !slices.Contains(kinds, s.name) {
			kinds = append(kinds, s.name)
		}
		logins[s.name] += s.serverLogins
		sharedLocks += s.sharedLocks
	}
	table := figures.Table{Head: append([]string{"client", "by", "requests", "checkout ms"}, kinds...), FirstNumber: 2}
	for _, c := range r.clients {
		table.Add(r.row(c, kinds)...)
	}
	last := []any{"server logins", "", "", ""}
	for _, kind := range kinds {
		last = append(last, logins[kind])
	}
	table.Add(last...)
	_, unknown, acknowledged := r.book.Count()
	return "Failed requests by step. Those in parentheses do not fail the run.\n\n" + table.Text("") +
		fmt.Sprintf("\nWrites: %d acknowledged, %d with an unknown outcome, %d lost, doubled or otherwise wrong. Two holders of one lock: %d times.",
			acknowledged, unknown, len(r.book.Faults(r.found)), sharedLocks)
}

func (r *record) row(c *client, kinds []string) []any {
	var requests int
	var longestCheckout time.Duration
	failed := map[string]int{}
	covered := map[string]bool{}
	for _, s := range r.stages {
		t := s.tallies[c]
		requests += t.requests
		longestCheckout = max(longestCheckout, t.longestCheckout)
		failed[s.name] += len(t.failures)
		covered[s.name] = s.promise.covers(c)
	}
	row := []any{c.title(), c.route.name, requests, longestCheckout.Milliseconds()}
	for _, kind := range kinds {
		if covered[kind] {
			row = append(row, failed[kind])
		} else {
			row = append(row, fmt.Sprintf("(%d)", failed[kind]))
		}
	}
	return row
}

// listFailures has a line for each failed request.
func (r *record) listFailures() string {
	var text strings.Builder
	for _, s := range r.stages {
		for _, c := range r.clients {
			for _, failure := range s.tallies[c].failures {
				fmt.Fprintf(&text, "%s: %s: %s\n", s.name, c, failure)
			}
		}
	}
	return text.String()
}
